/**
 * Measures what keys take: of a quota, of the disk, and of a response.
 *
 * The usage of a key, which a quota counts, is the size of its name and its value. Its content type and metadata, the
 * details, count only if they are unusually long.
 */

import { utf8Bytes } from "../../support/bytes/records.ts";
import type { Sql } from "../../support/sql/sql.ts";
import type { Content } from "./mvcc/key-state.ts";

/**
 * The content type and the metadata of a key are free of its quota up to this size. Usual ones take less, so the index
 * of the larger ones has few rows, and most writes add none to it.
 */
export const maxFreeBytes = 64;

const detailBytes = "octet_length(content_type) + octet_length(metadata)";
/** Rows of `kv_revisions` whose type and metadata count. */
const areLarge = `${detailBytes} > ${maxFreeBytes}`;
/** SQLite uses this index for the statements below, which have the same expressions. */
export const detailsIndex = `CREATE INDEX IF NOT EXISTS kv_large_details ON kv_revisions (key, ${detailBytes})
  WHERE ${areLarge}`;

/** The bytes that a type and metadata add to the usage of a key. 0 unless they take more than `maxFreeBytes`. */
export function detailBytesOf({ contentType, metadata }: Pick<Content, "contentType" | "metadata">): number {
  const bytes = contentType.length + utf8Bytes(metadata);
  return bytes > maxFreeBytes ? bytes : 0;
}

export function detailBytesAt(sql: Sql, position: number): number {
  const statement = `SELECT ${detailBytes} AS bytes FROM kv_revisions WHERE position = ? AND ${areLarge}`;
  return sql.exec<{ bytes: number }>(statement, position).toArray()[0]?.bytes ?? 0;
}

/** The SQL for the bytes that a row of the history with this alias adds to the usage of its key. */
export function usedBytesOf(row: string): string {
  const details = `octet_length(${row}.content_type) + octet_length(${row}.metadata)`;
  return `length(${row}.key) + length(${row}.value) + iif(${details} > ${maxFreeBytes}, ${details}, 0)`;
}

/** Looking up one row of the history takes as long as scanning this many rows in the order of the SQL index. */
const passedPerRead = 4;

/**
 * Returns the sum of `detailBytesOf` for the keys in the table `kv_keys AS k` that meet a condition. The index
 * `kv_large_details` also has the keys' older rows, so it is used only if it has few rows for each key.
 *
 * @param bindings the first key and the end of the range, and those of the condition
 * @param keys how many keys meet the condition
 */
export function detailBytesIn(
  sql: Sql,
  condition: string,
  bindings: readonly (Uint8Array | string)[],
  keys: number,
): number {
  const beyond = `SELECT 1 FROM kv_revisions WHERE ${areLarge} AND key >= ? AND key < ? LIMIT 1 OFFSET ?`;
  const hasMoreRows = sql.exec(beyond, ...bindings.slice(0, 2), passedPerRead * keys).toArray().length > 0;
  const rows = hasMoreRows
    ? "kv_keys AS k CROSS JOIN kv_revisions AS r ON r.position = k.position WHERE k.key >= ? AND k.key < ?"
    : `kv_revisions AS r CROSS JOIN kv_keys AS k ON k.key = r.key AND k.position = r.position
      WHERE r.key >= ? AND r.key < ?`;
  const statement = `SELECT ifnull(sum(${detailBytes}), 0) AS bytes FROM ${rows} AND ${areLarge} AND ${condition}`;
  return sql.exec<{ bytes: number }>(statement, ...bindings).toArray()[0]?.bytes ?? 0;
}

const pageBytes = 4096;
/** The estimated size of a row's header and numeric columns. */
const frameBytes = 48;
/** In an index or a table without rowids, the rest of a longer row gets a page of its own (SQLite's file format, 1.6). */
const maxLocalBytes = 1002;

/**
 * A generous estimate of the disk space for a row of a table with rowids that has this many bytes of keys, texts and values. The
 * row may leave its last page unused.
 */
export function tableRowBytes(bytes: number): number {
  const size = frameBytes + bytes;
  return size + Math.min(size, pageBytes);
}

/**
 * A generous estimate of the disk space for a row of an index, or of a table without rowids. Inserts leave the pages
 * about two thirds full.
 */
export function indexRowBytes(bytes: number): number {
  const size = frameBytes + bytes;
  return size > maxLocalBytes ? size + pageBytes : Math.ceil(1.5 * size);
}

/** Limits the size of an answer. Once it is exceeded, the answer is invalid and must be refused. */
export class AnswerBudget {
  /**
   * Whether metadata is measured in UTF-8 bytes. If false, its characters are counted, as for commands before
   * `exactRules`.
   */
  readonly inBytes: boolean;
  private left: number;

  constructor(bytes: number, inBytes = true) {
    this.left = bytes;
    this.inBytes = inBytes;
  }

  /** The size of a content type, which is ASCII, and metadata. */
  sizeOf({ contentType, metadata }: { readonly contentType: string; readonly metadata: string }): number {
    return contentType.length + (this.inBytes ? utf8Bytes(metadata) : metadata.length);
  }

  get isExceeded(): boolean {
    return this.left < 0;
  }

  /** The bytes that are not used up. Negative if it is exceeded. */
  get remaining(): number {
    return this.left;
  }

  allows(bytes: number): boolean {
    return bytes <= this.left;
  }

  /** Uses up some bytes. Returns false if the budget is exceeded now, or was before. */
  take(bytes: number): boolean {
    this.left -= bytes;
    return this.left >= 0;
  }

  exceed(): void {
    this.left = Number.NEGATIVE_INFINITY;
  }
}
