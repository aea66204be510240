/** Computes the digests by which the nodes of a group compare their stores. */

import { type DigestPart, digestRows } from "../../support/sql/digest-tables.ts";
import { RowHash } from "../../support/sql/row-hash.ts";
import type { Sql, SqlRow } from "../../support/sql/sql.ts";
import { historyColumns } from "./mvcc/history.ts";
import { latin1FromBytes } from "../model/key-text.ts";
import { liveTables, storeTables } from "./schema.ts";
import type { StoreParts } from "./store-parts.ts";

/**
 * The tables that the digest leaves out. Nodes merge the index and store usages at different times, so these tables and
 * `unequalCounter` differ between equal stores. `kv_conversion` does not differ, but 0.10.0 leaves it out,
 * and nodes are only compared if they digest the same tables.
 */
const unequalTables: readonly string[] = ["kv_meta", "kv_keys", ...liveTables];
const unequalCounter = "merged_position";
const equalTables = storeTables.filter((table) => !unequalTables.includes(table));

/**
 * Selects the newest changes. A long value is hashed only by its length here. Its content is hashed when a part of the
 * digest reaches its row.
 */
const newestRows = `SELECT ${historyColumns.filter((column) => column !== "value").join(", ")},
    iif(length(value) > 256, length(value), value) AS value
  FROM kv_revisions ORDER BY position DESC LIMIT 32`;

/**
 * Computes one part of the digest, which covers the next rows of the tables. Each part also includes the store's
 * counters, which reflect all commands that were ever applied, and the newest changes. So if a command had another
 * effect on one node, the next part shows that, wherever its rows are.
 */
export function digestStore(sql: Sql, parts: StoreParts, from: string, work: number): DigestPart {
  const part = digestRows(sql, equalTables, from, work, (hash, table, rows) => {
    if (table === "kv_revisions") addIndexed(hash, parts, rows);
  });
  const hash = new RowHash();
  hash.add(part.value);
  for (const row of [...sql.exec("SELECT * FROM kv_meta"), ...sql.exec(newestRows)]) {
    for (const [column, value] of Object.entries(row)) if (column !== unequalCounter) hash.add(value);
  }
  return { ...part, value: hash.value };
}

/** Adds what the index shows for the keys of these rows, which does not depend on its merges. */
function addIndexed(hash: RowHash, { index }: StoreParts, rows: readonly SqlRow[]): void {
  const keys = rows.flatMap(({ key }) => (key instanceof ArrayBuffer ? [new Uint8Array(key)] : []));
  index.readMany(keys);
  for (const key of keys) {
    const state = index.get(latin1FromBytes(key));
    if (state === undefined) {
      hash.add(null);
      continue;
    }
    const { position, createRevision, modRevision, version, lease, valueBytes } = state;
    for (const value of [position, createRevision, modRevision, version, lease, valueBytes]) hash.add(value);
  }
}
