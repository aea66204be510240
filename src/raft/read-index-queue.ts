/** Queues reads until the leader has confirmed that it still leads (ReadIndex, thesis section 6.4). */

/** A read of this node or of a follower. */
export interface PendingRead {
  /** Null for this node. */
  readonly follower: string | null;
  readonly context: number;
}

/** Reads that may be answered once `index` is applied. */
export interface ConfirmedBatch {
  readonly index: number;
  readonly reads: readonly PendingRead[];
}

interface Round {
  readonly number: number;
  readonly index: number;
  readonly reads: readonly PendingRead[];
}

/** The most unconfirmed rounds. The reads of older ones move to the next round. */
const maxRounds = 64;

/**
 * Replies repeat the number of their round, so a delayed reply cannot confirm a later round. A round confirms the reads
 * that arrived before it started; all others wait for the next.
 */
export class ReadIndexQueue {
  /** The latest round; the first one is 1. */
  round = 0;
  private waiting: PendingRead[] = [];
  private readonly started: Round[] = [];

  add(read: PendingRead): void {
    this.waiting.push(read);
  }

  get pending(): boolean {
    return this.waiting.length > 0 || this.started.some((round) => round.reads.length > 0);
  }

  /** Whether to start a round for reads. Only one such round runs at a time, so that reads are batched. */
  get wantsRound(): boolean {
    return this.waiting.length > 0 && !this.started.some((round) => round.reads.length > 0);
  }

  /**
   * Starts a round. `readIndex` is the commit index that its reads must see. It is null until the leader has committed
   * an entry of its term (Raft paper, section 8), and reads then wait for a later round.
   */
  startRound(readIndex: number | null): void {
    this.round += 1;
    // This starts a new list, so that reads from now on wait for the next round.
    const reads = readIndex === null ? [] : this.takeWaiting();
    this.started.push({ number: this.round, index: readIndex ?? 0, reads });
    if (this.started.length > maxRounds) this.waiting.unshift(...(this.started.shift()?.reads ?? []));
  }

  /** Removes all rounds up to this one, which a majority has acknowledged, and returns their reads. */
  confirm(round: number): readonly ConfirmedBatch[] {
    const open = this.started.findIndex((started) => started.number > round);
    const confirmed = this.started.splice(0, open < 0 ? this.started.length : open);
    return confirmed.filter(({ reads }) => reads.length > 0);
  }

  /** Removes and returns the reads that are in no round yet. */
  takeWaiting(): readonly PendingRead[] {
    const waiting = this.waiting;
    this.waiting = [];
    return waiting;
  }
}
