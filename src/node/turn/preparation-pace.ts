/** Decides how many commands the leader prepares in one turn, in which it sends no heartbeats. */

/**
 * After an election timeout without heartbeats, the others elect another leader, and the batch is lost. The clock does not show how
 * long commands take, because it can stand still while code runs. So a lost batch is the sign that it was too large.
 */
const first = 8;
const highest = 1024;
/** After a loss, by how much the limit grows with each batch that it has held up. */
const regained = 0.1;

interface Batch {
  readonly count: number;
  readonly term: number;
  /** The index of its last entry. */
  readonly index: number;
}

export class PreparationPace {
  private most = first;
  /** Less than what was lost with an earlier leadership of this node. */
  private limit = highest;
  private last: Batch | null = null;

  /**
   * Returns how many commands to prepare now, when the log is applied.
   *
   * @param termAt returns the term of an entry; undefined for one that is no longer in the log
   */
  next(term: number, termAt: (index: number) => number | undefined): number {
    const { last, most } = this;
    if (last === null) return most;
    const { count, index } = last;
    this.last = null;
    if (term === last.term) {
      if (count >= Math.floor(this.limit)) this.limit = Math.min(this.limit + regained, highest);
      this.most = Math.min(count >= most ? 2 * most : most, Math.floor(this.limit));
      return this.most;
    }
    const isLost = (termAt(index) ?? last.term) !== last.term;
    // A single command can be a timer, with up to `most` steps.
    if (isLost) this.limit = Math.max(1, Math.floor((count === 1 ? most : count) / 2));
    this.most = Math.min(first, Math.floor(this.limit));
    return this.most;
  }

  prepared(batch: Batch): void {
    this.last = batch;
  }
}
