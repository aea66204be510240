/**
 * Joins the pieces of a long record, which are separate entries of the log.
 *
 * A record has all changes of one call or migration, and can be larger than the 2 MB row that stores an entry. The
 * leader then splits it. The applied pieces stay in a table until the last one completes the record.
 */

import type { Sql } from "../../support/sql/sql.ts";
import { decodeLogRecord, type Piece, type WholeRecord } from "./log-record.ts";

export class Pieces {
  private readonly sql: Sql;

  constructor(sql: Sql) {
    this.sql = sql;
    sql.exec("CREATE TABLE IF NOT EXISTS replicated_pieces (position INTEGER PRIMARY KEY, bytes BLOB NOT NULL)");
  }

  /** Between two records, these are pieces whose last one was lost with its leader. */
  get hasAny(): boolean {
    return this.sql.exec("SELECT 1 FROM replicated_pieces LIMIT 1").toArray().length > 0;
  }

  deleteLeftovers(): void {
    if (this.hasAny) this.sql.exec("DELETE FROM replicated_pieces");
  }

  /** Returns the whole record with its last piece, and null before. */
  add({ position, count, bytes }: Piece): WholeRecord | null {
    // The last pieces of an earlier record can be lost with the leader that proposed them.
    if (position === 0) this.sql.exec("DELETE FROM replicated_pieces");
    if (position < count - 1) {
      this.sql.exec("INSERT INTO replicated_pieces VALUES (?, ?)", position, bytes);
      return null;
    }
    const select = "SELECT bytes FROM replicated_pieces ORDER BY position";
    const earlier = this.sql.exec<{ bytes: ArrayBuffer }>(select).toArray();
    if (earlier.length !== position) throw new Error(`${earlier.length} of ${position} pieces are here`);
    this.sql.exec("DELETE FROM replicated_pieces");
    const whole = new Uint8Array(earlier.reduce((sum, piece) => sum + piece.bytes.byteLength, bytes.length));
    let at = 0;
    for (const piece of [...earlier.map((row) => new Uint8Array(row.bytes)), bytes]) {
      whole.set(piece, at);
      at += piece.length;
    }
    const record = decodeLogRecord(whole);
    if (record.kind !== "command" && record.kind !== "migration") throw new Error(`pieces of a ${record.kind}`);
    return record;
  }
}
