/**
 * Decides which entries a node skips, how long it remembers them, and which of them it passes on to a peer.
 *
 * A skip comes from an operator, or from a verdict of 0.10.0. `Replica` stores the list.
 */

import type { NodeId } from "../../raft/entry.ts";
import type { Raft } from "../../raft/raft.ts";
import { isAmong } from "../base/skips.ts";
import type { SkippedEntries } from "../protocol/calls.ts";
import type { FailureTally } from "./failure-tally.ts";
import type { Note, Skip } from "./note.ts";

export interface SkipListHost {
  readonly raft: Raft;
  skips(): readonly Skip[];
  stateIndex(): number;
  tally(): FailureTally | null;
}

/** What a further skip changes. */
export interface Addition {
  readonly skips: readonly Skip[];
  readonly isNew: boolean;
  /** Whether this node has applied what the majority skips, and so differs. */
  readonly hasApplied: boolean;
}

/**
 * How many skips a node remembers after their entries have left its log. The number is small, because each call between
 * the nodes carries them.
 */
const maxPastSkips = 32;

export class SkipList {
  private readonly host: SkipListHost;
  /** The entry at which each peer of 0.10.0 waits, because it has thrown there. */
  private readonly waiting = new Map<NodeId, number>();

  constructor(host: SkipListHost) {
    this.host = host;
  }

  get isAsked(): boolean {
    return this.waiting.size > 0;
  }

  heard(peer: NodeId, { failure }: Note): void {
    if (failure === undefined) this.waiting.delete(peer);
    else this.waiting.set(peer, failure.index);
  }

  /**
   * A peer of 0.10.0 waits for a verdict on a command that has failed here too, and gets it as a skip. That skip is not
   * decided, because a rolled back node that has passed the command would take itself for one that has applied it.
   */
  forPeer(peer: NodeId, isSuspended: boolean): readonly Skip[] {
    // A header has a limit. The log has the verdicts that are left out.
    const skips = this.host
      .skips()
      .filter(({ verdict }, at, { length }) => verdict === undefined || at >= length - maxPastSkips);
    const index = this.waiting.get(peer) ?? 0;
    const term = isSuspended ? undefined : this.host.tally()?.termOfFailed(index);
    return term === undefined ? skips : [...skips, { index, term, isDecided: false, verdict: index }];
  }

  /** Returns null if this skip changes nothing. */
  adding(skip: Skip): Addition | null {
    const { index, isDecided } = skip;
    const [{ raft }, skips] = [this.host, this.host.skips()];
    const known = skips.find((other) => isSame(other, skip));
    const isPast = lastOf(skip) < raft.log.firstIndex;
    if (!this.isKept(skip) || (!isDecided && (isPast || known !== undefined)) || known?.isDecided === true) return null;
    // The command of a verdict has usually failed here too. After a rollback, only the skip shows that.
    const hasFailed = skip.verdict !== undefined && this.host.tally()?.hasSucceeded(index) === false;
    const hasApplied = !isPast && !hasFailed && this.hasApplied(skip);
    if (hasApplied && (!isDecided || !isAmong({ index, term: raft.log.term(index) ?? 0 }, [skip]))) return null;
    return { skips: [...skips.filter((other) => other !== known), skip], isNew: known === undefined, hasApplied };
  }

  hasApplied(entries: SkippedEntries): boolean {
    const isSkipped = this.host.skips().some((skip) => isSame(skip, entries));
    return !isSkipped && entries.index <= this.host.stateIndex();
  }

  /** A peer that was away can have the entry in its own log, after all others have deleted it from theirs. */
  readonly isKept = (skip: Skip): boolean => {
    const [{ firstIndex }, skips] = [this.host.raft.log, this.host.skips()];
    const later = (): number => skips.filter(({ index }) => index > skip.index).length;
    if (skip.verdict === undefined) return lastOf(skip) >= firstIndex || later() < maxPastSkips;
    // A peer that lacks a deleted verdict needs a snapshot by now.
    if (skip.verdict < firstIndex) return false;
    return skip.index > this.host.stateIndex() || skips.length <= maxPastSkips || later() < maxPastSkips;
  };
}

function lastOf({ index, lastIndex = index }: SkippedEntries): number {
  return lastIndex;
}

function isSame(one: SkippedEntries, other: SkippedEntries): boolean {
  return one.index === other.index && one.term === other.term && one.lastIndex === other.lastIndex;
}
