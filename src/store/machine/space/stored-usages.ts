/** Stores the usages of large prefixes, so that a node that starts need not count their keys. */

import type { Sql } from "../../../support/sql/sql.ts";
import { type KeyText, latin1FromBytes } from "../../model/key-text.ts";
import type { Meta } from "../schema.ts";
import { usedBytesOf } from "../sizes.ts";

export interface Usage {
  readonly keys: number;
  /**
   * The size of the keys and their values. A key's content type and metadata count too if they take more than
   * `maxFreeBytes`.
   */
  readonly bytes: number;
}

/** What each row of the history after a position has added to the usage of its key. */
const laterStatement = `SELECT r.key AS key, (r.version > 0) - ifnull(p.version > 0, 0) AS keys,
    iif(r.version > 0, ${usedBytesOf("r")}, 0) - iif(p.version > 0, ${usedBytesOf("p")}, 0) AS bytes
  FROM kv_revisions AS r LEFT JOIN kv_revisions AS p ON p.position = r.previous WHERE r.position > ?`;

/**
 * One row of `kv_usages` has the usages of all these prefixes at one position of the history. `read` adds the effect of
 * the history's later rows, so a put need not update the row. It is only a cache: nodes write it at different times,
 * and can have different prefixes in it.
 */
export class StoredUsages {
  private readonly sql: Sql;
  private readonly meta: Meta;
  private readonly maxLaterRows: number;
  /** The position of the history at which the row was written. Null if there is no row. */
  private position: number | null = null;

  /** @param maxLaterRows how far the row may be behind the history */
  constructor(sql: Sql, meta: Meta, maxLaterRows: number) {
    this.maxLaterRows = maxLaterRows;
    this.sql = sql;
    this.meta = meta;
  }

  /** Whether the row must be written with this batch: it is far behind, or the compaction has deleted rows that `read` needs. */
  get isDue(): boolean {
    const { position, meta, maxLaterRows } = this;
    if (position === null || position === meta.lastPosition) return false;
    // A write may have overwritten the row that the next unchecked one has replaced (`DeadRows`).
    return meta.lastPosition - position >= maxLaterRows || meta.forgottenPosition >= position;
  }

  /** Returns the present usages. Must not be called within a command. */
  read(): Map<KeyText, Usage> {
    const [row] = this.sql
      .exec<{ position: number; usages: string }>("SELECT position, usages FROM kv_usages")
      .toArray();
    this.position = row?.position ?? null;
    if (row === undefined) return new Map();
    const stored = JSON.parse(row.usages) as [KeyText, number, number][];
    const usages = new Map<KeyText, Usage>(stored.map(([prefix, keys, bytes]) => [prefix, { keys, bytes }]));
    const lengths = new Set(stored.map(([prefix]) => prefix.length));
    for (const change of this.sql.exec<{ key: ArrayBuffer; keys: number; bytes: number }>(
      laterStatement,
      row.position,
    )) {
      const key = latin1FromBytes(change.key);
      for (const length of lengths) {
        const prefix = key.slice(0, length);
        const usage = length <= key.length ? usages.get(prefix) : undefined;
        if (usage !== undefined) {
          usages.set(prefix, { keys: usage.keys + change.keys, bytes: usage.bytes + change.bytes });
        }
      }
    }
    return usages;
  }

  /** Replaces the row by the present usages. */
  write(usages: readonly (readonly [KeyText, Usage])[]): void {
    this.position = usages.length === 0 ? null : this.meta.lastPosition;
    if (this.position === null) return void this.sql.exec("DELETE FROM kv_usages");
    const text = JSON.stringify(usages.map(([prefix, { keys, bytes }]) => [prefix, keys, bytes]));
    const statement = `INSERT INTO kv_usages (id, position, usages) VALUES (1, ?, ?)
      ON CONFLICT (id) DO UPDATE SET position = excluded.position, usages = excluded.usages`;
    this.sql.exec(statement, this.position, text);
  }
}

/** An upper bound for the bytes that a prefix takes in the row. */
export function storedBytesOf(prefix: KeyText): number {
  return 2 * JSON.stringify(prefix).length + 24;
}
