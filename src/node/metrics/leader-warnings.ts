/** Finds what a leader knows to be wrong with its members, cheaply enough for each call. */

import { isJoint } from "../../raft/configuration.ts";
import { voteResult } from "../../raft/quorum.ts";
import type { Node } from "../node.ts";
import type { WarningCode } from "../protocol/registry.ts";
import { generationOf } from "../storage/identity.ts";

/**
 * A voter counts as down after this silence. It is longer than one call keeps a group awake, so the outage of a region
 * does not leave a warning on each object that was used meanwhile.
 */
const downAfterMs = 60_000;

/** @param wokeMs when the group last woke. Its peers were silent before that for good reason */
export function warningOf(node: Node, wokeMs: number): WarningCode | undefined {
  const { raft, snapshots } = node.driver;
  const { voters } = raft.configuration;
  const nowMs = node.nowMs();
  for (const [id, { lastContactMs, nextIndex }] of raft.leadership?.peers ?? []) {
    const silentMs = nowMs - Math.max(lastContactMs ?? -Infinity, wokeMs);
    if (silentMs > downAfterMs && voters.includes(id)) return "node_down";
    if (nextIndex < raft.log.firstIndex && (snapshots.refused.has(id) || snapshots.refusal(id) !== null)) {
      return "node_lags";
    }
  }
  if (isJoint(raft.configuration)) return undefined;
  if (voters.length === 2) return "two_voters";
  if (voters.length > 2) return undefined;
  const hadMore = node.membership.first.voters.length > 1 || generationOf(node.stored.identity.groupId) > 0;
  return hadMore ? "one_voter" : undefined;
}

/** Returns which voters have responded within an election timeout. */
export function heardVoters(node: Node): "all" | "majority" | "minority" {
  const { id: own, configuration, leadership, timing } = node.driver.raft;
  const sinceMs = node.nowMs() - timing.electionMinMs;
  const hears = (id: string): boolean =>
    id === own || (leadership?.peers.get(id)?.lastContactMs ?? -Infinity) >= sinceMs;
  if (voteResult(configuration, hears) !== "won") return "minority";
  return configuration.voters.every(hears) ? "all" : "majority";
}
