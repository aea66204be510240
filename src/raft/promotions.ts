/**
 * Decides when learners have caught up and can become voters.
 *
 * A new member is usually added as a learner, because as a voter it would delay commits until it has the log. The
 * configuration lists such learners in `promoting`.
 */

import type { Configuration } from "./configuration.ts";
import type { NodeId } from "./entry.ts";

interface Round {
  readonly targetIndex: number;
  readonly startedMs: number;
}

/**
 * A learner copies the log in rounds. Each round replicates the entries that the log had at the round's start. The
 * learner has caught up when a round takes at most an election timeout: as a voter, it would then delay commits for no
 * longer than that (thesis, section 4.2.1).
 */
export class Promotions {
  private readonly rounds = new Map<NodeId, Round>();
  private readonly caughtUpAtMs = new Map<NodeId, number>();

  /** Records that a learner stores the log up to `matchIndex`, and starts its next round if one is complete. */
  recordMatch(id: NodeId, matchIndex: number, lastIndex: number, roundMs: number, nowMs: number): void {
    const round = this.rounds.get(id);
    if (round !== undefined && matchIndex < round.targetIndex) return;
    const quick = round !== undefined && nowMs - round.startedMs <= roundMs;
    if (quick || matchIndex === lastIndex) this.caughtUpAtMs.set(id, nowMs);
    else this.caughtUpAtMs.delete(id);
    this.rounds.set(id, { targetIndex: lastIndex, startedMs: nowMs });
  }

  /** Returns the learners to promote now: those that have caught up since the given time. */
  ready(configuration: Configuration, sinceMs: number): readonly NodeId[] {
    const ids = configuration.promoting.filter(
      (id) => (this.caughtUpAtMs.get(id) ?? Number.NEGATIVE_INFINITY) >= sinceMs,
    );
    return mayPromote(configuration, ids) ? ids : [];
  }
}

/**
 * Whether these learners may become voters now. A group of two voters tolerates no failure, and fails twice as often as
 * a group of one. So a single voter waits until all its learners can be promoted together.
 */
export function mayPromote({ voters, promoting }: Configuration, ids: readonly NodeId[]): boolean {
  return ids.length > 0 && (voters.length + ids.length !== 2 || ids.length === promoting.length);
}
