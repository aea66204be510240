/** Notifies a leader when a voter that is receiving its entries falls behind. */

import { isVoter } from "../../raft/configuration.ts";
import type { Progress } from "../../raft/progress.ts";
import type { Raft } from "../../raft/raft.ts";
import type { NodeStorage } from "../storage/storage.ts";

/**
 * A voter that is missing more than this is behind. It is well within the log that each follower keeps, and takes a few
 * seconds on the longest routes.
 */
const maxLagBytes = 6 * 1024 * 1024;
/**
 * The leader no longer waits for a voter that is missing this much. Followers keep no more of the log by default.
 * Waiting has not helped that voter, and would only delay writes.
 */
const lostLagBytes = 16 * 1024 * 1024;

interface Seen {
  readonly matchIndex: number;
  /** When that index was first seen, or the peer last had the whole log. */
  readonly movedMs: number;
}

/**
 * The near voters can commit entries faster than a far voter receives them. If a near voter then fails, nothing commits
 * until the far one has caught up, and under a new leader that can take a snapshot of the whole state. So while
 * `isHigh`, `Proposals` delays long writes and the calls of replicated classes, for at most half of their timeout.
 * Bursts, schedules and alarms are not delayed, and can still outrun the far voter.
 */
export class VoterLag {
  private readonly seen = new WeakMap<Progress, Seen>();
  private readonly raft: Raft;
  private readonly storage: Pick<NodeStorage, "bytesUpTo">;

  constructor(raft: Raft, storage: Pick<NodeStorage, "bytesUpTo">) {
    this.raft = raft;
    this.storage = storage;
  }

  isHigh(nowMs: number): boolean {
    const { leadership, configuration, log, timing } = this.raft;
    let endBytes: number | undefined;
    let isHigh = false;
    for (const [id, progress] of leadership?.peers ?? []) {
      if (!isVoter(configuration, id)) continue;
      const { matchIndex, lastContactMs, state } = progress;
      const bytes =
        matchIndex === log.lastIndex
          ? 0
          : (endBytes ??= this.storage.bytesUpTo(log.lastIndex)) - this.storage.bytesUpTo(matchIndex);
      const before = this.seen.get(progress);
      const movedMs = bytes > 0 && before?.matchIndex === matchIndex ? before.movedMs : nowMs;
      const isReceiving =
        state !== "snapshot" && nowMs - Math.min(movedMs, lastContactMs ?? -Infinity) < timing.electionMaxMs;
      this.seen.set(progress, { matchIndex, movedMs });
      isHigh ||= isReceiving && bytes > maxLagBytes && bytes < lostLagBytes;
    }
    return isHigh;
  }
}
