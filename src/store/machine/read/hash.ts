/** Computes a checksum of all keys and values at a revision. */

import { Checksum } from "../../../support/bytes/checksum.ts";
import type { History } from "../mvcc/history.ts";
import { wholeKeyRange } from "../../model/key-text.ts";
import type { PastView } from "../mvcc/past-view.ts";
import type { StoredRow } from "../mvcc/selection.ts";
import type { Pace, Steps } from "../steps.ts";

const encoder = new TextEncoder();
/** The work of adding a row, in scanned keys. */
const rowWork = 2;
/** The most rows and bytes to read at a time. SQLite returns them as one text and one blob, which have 2 MB at most. */
const maxChunkRows = 256;
const maxChunkBytes = 1024 * 1024;

/**
 * Depends only on what readers at the revision see, not on how far earlier history is deleted. Nodes compare it, so all
 * versions of this code must compute the same.
 */
export function* hashSteps(history: History, view: PastView, pace: Pace): Steps<number> {
  const checksum = new Checksum();
  for (const rows of view.rows(wholeKeyRange)) {
    for (const chunk of chunks(rows, pace.together(maxChunkRows))) {
      if (pace.endsStep()) yield;
      addRows(checksum, history, chunk);
      pace.spend(chunk.length * rowWork);
      pace.spendBytes(2 * chunk.reduce((sum, [, bytes]) => sum + bytes, 0));
    }
    if (pace.endsStep()) yield;
  }
  return checksum.value;
}

function addRows(checksum: Checksum, history: History, rows: readonly StoredRow[]): void {
  const { facts, bytes } = history.packed(rows.map(([position]) => position));
  let at = 0;
  for (const fact of facts) {
    const [, , , , keyBytes, valueBytes] = fact;
    checksum.add(encoder.encode(JSON.stringify(fact)));
    const end = at + keyBytes + valueBytes;
    checksum.add(bytes.subarray(at, end));
    at = end;
  }
  if (facts.length !== rows.length || at !== bytes.length) throw new Error("the history has unexpected rows");
}

function* chunks(rows: readonly StoredRow[], most: number): Generator<StoredRow[]> {
  let [chunk, size]: [StoredRow[], number] = [[], 0];
  for (const row of rows) {
    if (chunk.length === most || (chunk.length > 0 && size + row[1] > maxChunkBytes)) {
      yield chunk;
      [chunk, size] = [[], 0];
    }
    chunk.push(row);
    size += row[1];
  }
  if (chunk.length > 0) yield chunk;
}
