/**
 * Reads what a plain object has stored with `put`, as pages of the table in which a replicated object keeps it.
 *
 * A move copies tables, but SQL can't read the values in a plain object's key-value storage. So `TableCopy` lists them
 * through this file, which presents them as the rows of a table with the columns `key` and `value`.
 */

import { encodeStored } from "../codec/values.ts";
import { valuesTable } from "../tables/stored-values.ts";
import { sliceBytes, sliceRows } from "../../support/sql/key-ranges.ts";
import { type TransferPage, pageOf, type Row } from "./table-pages.ts";
import type { TableShape } from "../../support/sql/table-shape.ts";

export const valuesShape: TableShape = {
  name: valuesTable,
  key: ["key"],
  columns: ["key", "value"],
  collations: [],
  hasHiddenKey: false,
  affinities: new Map(),
  conflicts: [],
  hasHiddenConflicts: false,
  uniqueColumns: new Set(),
  definition: "",
  indexes: [],
};

/** A snapshot has to copy the row, and a row has 2 MB at most. */
const maxMovedValueBytes = 1_990_000;

export function hasValues(kv: SyncKvStorage): boolean {
  const [first] = closingList(kv, {});
  return first !== undefined;
}

/**
 * Lists a range, and leaves no cursor open. An unfinished list keeps SQLite from dropping any table, and only the next
 * list ends it.
 */
function* closingList(kv: SyncKvStorage, range: SyncKvListOptions): Iterable<[string, unknown]> {
  try {
    yield* kv.list(range);
  } finally {
    Array.from(kv.list({ limit: 1 }));
  }
}

/**
 * Reads one page of stored values, as `readPage` does for a table. Throws an error for a key or a value that could not
 * be moved unchanged.
 */
export function readValues(
  kv: SyncKvStorage,
  after: Row | null,
  upTo: Row | null,
): { readonly page: TransferPage; readonly last: Row | null } {
  const range = { ...(after && { startAfter: after[0] as string }), ...(upTo && { end: `${upTo[0] as string}\0` }) };
  const rows = new Map<string, Uint8Array>();
  let bytes = 0;
  let last: Row | null = null;
  for (const [key, value] of closingList(kv, range)) {
    if (rows.size >= sliceRows || bytes >= sliceBytes) {
      last = [...rows.keys()].slice(-1);
      break;
    }
    // The platform lists a lone surrogate as other characters.
    if (rows.has(key) || (key.includes("\uFFFD") && kv.get(key) === undefined)) {
      throw new TypeError(`The key ${JSON.stringify(key)} is not valid Unicode, so it can't be moved.`);
    }
    const encoded = encodeStored(value, `The value of ${JSON.stringify(key)} contains`);
    if (encoded.length + 2 * key.length > maxMovedValueBytes) {
      throw new RangeError(
        `The value of ${JSON.stringify(key)} has more than ${maxMovedValueBytes} bytes, so it can't be moved.`,
      );
    }
    rows.set(key, encoded);
    bytes += key.length + encoded.length;
  }
  return { page: pageOf(valuesShape, after, last ?? upTo, [...rows]), last };
}
