/** Measures the content types and metadata of keys, for quotas. */

import { utf8Bytes } from "../../bytes/utf8.ts";
import type { Sql } from "../../state-machine.ts";
import type { Content } from "./key-state.ts";

/** Usual types take less. So an index of the others has few rows, and most writes add none to it. */
export const mostFreeBytes = 64;

const detailBytes = "octet_length(content_type) + octet_length(metadata)";
/** Rows of `kv_revisions` whose type and metadata count. */
const areLarge = `${detailBytes} > ${mostFreeBytes}`;
/** SQLite uses this index for the statements below, which have the same expressions. */
export const detailsIndex = `CREATE INDEX IF NOT EXISTS kv_large_details ON kv_revisions (key, ${detailBytes})
  WHERE ${areLarge}`;

/** What a type and metadata add to the usage of a key. 0 unless they take more than `mostFreeBytes`. */
export function detailBytesOf({ contentType, metadata }: Pick<Content, "contentType" | "metadata">): number {
  const bytes = contentType.length + utf8Bytes(metadata);
  return bytes > mostFreeBytes ? bytes : 0;
}

/** The same for a row of the history. */
export function detailBytesAt(sql: Sql, position: number): number {
  const statement = `SELECT ${detailBytes} AS bytes FROM kv_revisions WHERE position = ? AND ${areLarge}`;
  return sql.exec<{ bytes: number }>(statement, position).toArray()[0]?.bytes ?? 0;
}

/**
 * The sum for the keys in the table `kv_keys AS k` that meet a condition.
 *
 * @param bindings the first key and the end of the range, and those of the condition
 */
export function detailBytesIn(sql: Sql, condition: string, bindings: readonly (Uint8Array | string)[]): number {
  const statement = `SELECT ifnull(sum(${detailBytes}), 0) AS bytes
    FROM kv_revisions AS r CROSS JOIN kv_keys AS k ON k.key = r.key AND k.position = r.position
    WHERE ${areLarge} AND r.key >= ? AND r.key < ? AND ${condition}`;
  return sql.exec<{ bytes: number }>(statement, ...bindings).toArray()[0]?.bytes ?? 0;
}
