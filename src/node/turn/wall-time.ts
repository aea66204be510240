/**
 * Records in a group's configuration how far its cluster time is behind the wall clock.
 *
 * Entries are stamped with the cluster time, which stops while the group has no leader. After an outage of an hour it
 * is an hour behind, and so would be every date that a read shows, such as the time of a key's last change. So when the
 * lag has changed by more than 20 s, the leader records it with the cluster time from which it applies, and
 * `wallTimeMs` adds it for reads.
 */

import type { CallOutcome } from "../protocol/calls.ts";
import type { Configuration } from "../../raft/configuration.ts";
import type { ConfigurationChange } from "../../raft/entry.ts";
import type { Raft } from "../../raft/raft.ts";
import { repairChange, type RepairState, repairStateOf } from "../storage/repair-state.ts";

/** From the cluster time `fromMs` on, the wall clock was ahead of the cluster time by `lagMs`. */
export type Lag = readonly [fromMs: number, lagMs: number];

/**
 * The lags are stored inside `RepairState`, the record about the replacement of missing nodes, although they are
 * unrelated to it. Stored configurations have them there.
 */
type StoredLags = RepairState & { readonly lags?: readonly Lag[] };

/** A smaller difference is not recorded, because a node's own clock can lag by 15 s (`OtherClocks`). */
const toleratedMs = 20_000;
const maxLags = 128;
const timeoutMs = 10_000;

const parsed = new WeakMap<Configuration, readonly Lag[]>();

function lagsOf(configuration: Configuration): readonly Lag[] {
  return parsed.getOrInsertComputed(configuration, () => (repairStateOf(configuration) as StoredLags).lags ?? []);
}

/** What the wall clock showed at a cluster time. */
export function wallTimeMs(configuration: Configuration, timeMs: number): number {
  return timeMs + (lagsOf(configuration).findLast(([fromMs]) => fromMs <= timeMs)?.[1] ?? 0);
}

/** Appends a lag. If the list has reached `maxLags`, drops the earlier lag that differs least from its predecessor. */
export function withLag(lags: readonly Lag[], lag: Lag): readonly Lag[] {
  const earlier = lags.filter(([fromMs]) => fromMs < lag[0]);
  if (earlier.length >= maxLags) {
    const steps = earlier.map(([, lagMs], at) => Math.abs(lagMs - (earlier[at - 1]?.[1] ?? 0)));
    earlier.splice(steps.indexOf(Math.min(...steps)), 1);
  }
  return [...earlier, lag];
}

interface LagHost {
  readonly isActive: boolean;
  readonly raft: Raft;
  readonly applier: { has(method: "useWallTime"): boolean };
  readonly proposals: { change(change: ConfigurationChange, expiresAtMs: number, nowMs: number): Promise<CallOutcome> };
}

/**
 * Cluster time can't catch up after an outage: the jump would end leases, sessions and idempotency keys. So it stays behind, and
 * reads add the lag to the dates that they show.
 */
export class LagRecorder {
  /** Since which cluster time the recorded lag is wrong. Another change of the configuration may have to end first. */
  private wrong: { readonly term: number; readonly fromMs: number } | null = null;

  /** Called around each write. */
  check({ isActive, raft, applier, proposals }: LagHost, nowMs: number): void {
    if (!isActive || raft.leadership === null || !applier.has("useWallTime")) return;
    const { configuration, term } = raft;
    const timeMs = raft.clusterTime.read(nowMs);
    const wallMs = Math.max(timeMs, Math.floor(raft.clocks.latestMs(nowMs)));
    if (Math.abs(wallMs - wallTimeMs(configuration, timeMs)) <= toleratedMs) {
      this.wrong = null;
      return;
    }
    if (this.wrong?.term !== term) this.wrong = { term, fromMs: timeMs };
    const lags = withLag(lagsOf(configuration), [this.wrong.fromMs, wallMs - timeMs]);
    const state: StoredLags = { ...repairStateOf(configuration), lags };
    const change = { changes: [repairChange(configuration, state)], transition: "auto" } as const;
    void proposals.change(change, nowMs + timeoutMs, nowMs).then(({ done }) => {
      if (done) this.wrong = null;
    });
  }
}
