/**
 * Finds the rows that a compaction has given up, one for each new row of the history.
 *
 * To delete one row and insert another is billed twice, but an `UPDATE` once, even if it changes the position. So from
 * `leanRules` on, each write does as much of a compaction's step as frees one row, and overwrites that row.
 */

import type { StoreParts } from "../store-parts.ts";
import type { Change } from "./history.ts";

/** Every node must overwrite the same rows, so these are rules of the replicated state. */
const limits = {
  /** How many rows a write checks to find a dead one. */
  checkedRows: 4,
  /** By how much a dead row may exceed the new one, so that a command's work follows its size. A larger one waits. */
  furtherBytes: 8192,
} as const;
/** A new instance may serve only one write, so it reads few rows ahead at first. */
const aheadRows = { first: 4, most: 256 } as const;

/** The next rows to check. They never change, so no outcome depends on how far a node has read. */
interface Ahead {
  /** The `forgottenPosition` that they follow. */
  after: number;
  /** The first one last. */
  readonly changes: Change[];
  /** The sizes of the rows that they free, as long as those exist. */
  readonly sizes: Map<number, number>;
}

export class DeadRows {
  private readonly parts: StoreParts;
  private ahead: Ahead = { after: 0, changes: [], sizes: new Map() };
  private aheadRows: number = aheadRows.first;
  private taken: number[] = [];

  constructor(parts: StoreParts) {
    this.parts = parts;
  }

  /**
   * Returns the position of a row that the caller must overwrite at once, and counts that row as deleted.
   *
   * @param bytes the size of the new row
   * @param last the last row to check
   */
  take(bytes: number, last: number): number | undefined {
    const { meta, index } = this.parts;
    for (let checked = 0; checked < limits.checkedRows && meta.forgottenPosition < last; checked += 1) {
      const ahead = this.readAhead(last);
      const change = ahead.changes.at(-1);
      if (change === undefined) {
        meta.forgottenPosition = last;
        break;
      }
      const { state, previous } = change;
      // A delete frees the previous row and then its own, so it is checked twice.
      const isDelete = state.version === 0;
      const position = isDelete && !ahead.sizes.has(previous) ? state.position : previous;
      const deadBytes = ahead.sizes.get(position);
      if ((deadBytes ?? 0) > bytes + limits.furtherBytes) break;
      const isDone = !isDelete || position === state.position;
      if (isDone) ahead.changes.pop();
      if (isDone && isDelete) index.delete(state.key, position);
      ahead.after = meta.forgottenPosition = isDone ? state.position : state.position - 1;
      if (deadBytes === undefined) continue;
      ahead.sizes.delete(position);
      meta.sizeBytes -= deadBytes;
      this.taken.push(position);
      return position;
    }
    return undefined;
  }

  /** Deletes what other tables have of the overwritten rows. Called at the end of each command. */
  release(): void {
    const { taken } = this;
    if (taken.length === 0) return;
    this.taken = [];
    this.parts.authors.compact(taken);
    this.parts.pastLeases.delete(taken);
  }

  private readAhead(last: number): Ahead {
    const { meta, history, index } = this.parts;
    const after = meta.forgottenPosition;
    if (this.ahead.after === after && this.ahead.changes.length > 0) return this.ahead;
    const changes = history.changes(after, last, this.aheadRows).toReversed();
    this.aheadRows = Math.min(4 * this.aheadRows, aheadRows.most);
    // As in a step, the index's table must have the changes whose rows may go.
    index.mergeUpTo(changes[0]?.state.position ?? last);
    const freed = changes.flatMap(({ state, previous }) => (state.version > 0 ? previous : [previous, state.position]));
    this.ahead = { after, changes, sizes: history.sizes(freed) };
    return this.ahead;
  }
}
