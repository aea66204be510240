/**
 * Counts the statements that the runtime keeps for an object, and makes it drop them.
 *
 * workerd caches the SQL statements of each object, and their texts stay in the heap of the isolate. A class that
 * builds many different statements can fill a megabyte for each node in this way. So the state machine's SQL runs
 * through this wrapper, which estimates that memory for the node's limit on its caches.
 */

import type { Sql, SqlCursor, SqlRow, SqlValue } from "../../support/sql/sql.ts";
import type { Cache } from "../../support/memory/memory.ts";

/** workerd keeps the most recent texts in the heap, up to this length together (`SQL_STATEMENT_CACHE_MAX_SIZE`, 2026-12). */
const maxKeptLength = 1024 * 1024;
/**
 * This length is not counted. All nodes of a kind have about so many statements in common, and equal texts exist only
 * once in an isolate.
 */
const commonLength = 24 * 1024;
/** A text beyond Latin-1 takes this many bytes for each character. */
const charBytes = 2;
/** How many long statements fill the whole cache. A single one can have at most 100,000 bytes. */
const fillers = 16;

export class StatementCache implements Sql, Cache {
  private readonly sql: Sql;
  private readonly texts = new Set<string>();
  private length = 0;

  constructor(sql: Sql) {
    this.sql = sql;
  }

  exec<Row extends SqlRow>(statement: string, ...bindings: (SqlValue | Uint8Array)[]): SqlCursor<Row> {
    if (this.length < maxKeptLength && !this.texts.has(statement)) {
      this.length += statement.length;
      if (this.length < maxKeptLength) this.texts.add(statement);
      else this.texts.clear();
    }
    return this.sql.exec<Row>(statement, ...bindings);
  }

  get cachedBytes(): number {
    return charBytes * Math.max(0, this.length - commonLength);
  }

  /**
   * The runtime has no call that empties its cache. So this runs a few statements that are padded with blanks, which
   * displace all others. They take little memory themselves: all objects share the same texts, and SQLite keeps no
   * blanks after a statement.
   */
  trimCache(): void {
    this.texts.clear();
    this.length = 0;
    try {
      for (let at = 0; at < fillers; at += 1) {
        this.sql.exec(`SELECT ${at} WHERE 0;`.padEnd(maxKeptLength / fillers)).toArray();
      }
    } catch {
      // No result depends on it, and the next turn notices a storage that has failed.
    }
  }
}
