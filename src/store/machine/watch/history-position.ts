/** Describes how far a watch has read the history. */

import type { History } from "../mvcc/history.ts";

/** A position before a row. Positions and revisions are the same on all nodes. */
export interface HistoryPosition {
  readonly position: number;
  /** The revision of that row, which comes next. */
  readonly revision: number;
  /** How many rows of that revision are before the position. */
  readonly rows: number;
}

/** The newest revision and its last row, which limit what a reader of the history sees. */
export interface Extent {
  readonly revision: number;
  readonly lastPosition: number;
}

function positionAfter({ revision, lastPosition }: Extent): HistoryPosition {
  return { position: lastPosition + 1, revision: revision + 1, rows: 0 };
}

export function positionAt(history: History, position: number, extent: Extent): HistoryPosition {
  const row = position > extent.lastPosition ? null : history.after(position - 1);
  if (row === null || row.position > extent.lastPosition) return positionAfter(extent);
  const first = history.firstPosition(row.revision, extent);
  return { position: row.position, revision: row.revision, rows: row.position - first };
}

/** The position after this many rows of a revision. */
export function positionOf(history: History, revision: number, rows: number, extent: Extent): HistoryPosition {
  return positionAt(history, history.firstPosition(revision, extent) + rows, extent);
}
