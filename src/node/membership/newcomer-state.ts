/** Decides whether a new member may compute its state from the log, or must get the leader's. */

import { members } from "../../raft/configuration.ts";
import { firstGuardedRules } from "../../raft/entry.ts";
import type { SnapshotStore } from "../snapshot/snapshot-store.ts";
import type { Driver } from "../turn/driver.ts";
import { attributesOf } from "../storage/attributes.ts";

interface Replay {
  readonly rules: number;
  /** See `Application.forbidsReplay`. */
  readonly isForbidden: boolean;
}

/**
 * Deletes the first entry of the log, so that a new member gets a snapshot instead of replaying the log. That is needed
 * where a replay may lead to another state than this node's:
 *
 * - The application forbids it.
 * - The log began under a release up to 0.2.0, where the outcome of a command depends on the node's past. New members
 *   could agree on other outcomes than the acknowledged ones, and replace the nodes that have those.
 * - The states of the nodes differ, and none has a majority (a dispute). By adding a node, the operator then chooses
 *   the leader's state.
 *
 * Each node does this, because the leader may change before the new member has its state.
 */
export function preventReplay(
  driver: Driver,
  snapshots: SnapshotStore,
  { rules, isForbidden }: Replay,
  nowMs: number,
): void {
  const { log, configuration } = driver.raft;
  if (!driver.isActive || log.firstIndex !== 1 || driver.applier.stateIndex === 0) return;
  if (members(configuration).every((id) => attributesOf(configuration, id) === null)) return;
  const beganEarlier = rules >= firstGuardedRules && (log.read(1, 1, 0)[0]?.rules ?? 0) < firstGuardedRules;
  if (!isForbidden && !beganEarlier && driver.replica.divergence?.state !== "disputed") return;
  if ((snapshots.refusal?.() ?? null) === null) driver.turn(nowMs, () => driver.snapshots.compactTo(1));
}
