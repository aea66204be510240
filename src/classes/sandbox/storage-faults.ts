/**
 * Notices when the disk or the account refuses any statement during a method, also if the method catches the error.
 *
 * Suppose that the leader's disk is full, and a method catches that error and returns "sold out". That result is true
 * of this node only, and must not enter the log. So the machine reaches its database through this wrapper, which
 * remembers such an error. `Methods` calls `throwIfAny` after each run, and the node then fails in place of the call.
 */

import type { Value } from "../../support/sql/insert-rows.ts";
import type { Sql, SqlCursor, SqlRow } from "../../support/sql/sql.ts";
import { failureOf, isStorageFailure, StorageFailure } from "../base/replicated-class.ts";

/**
 * Matches the codes of SQLite that are not remembered: all but a full disk and an I/O error. A class may be able to
 * cause those in the library's statements, and would then end every node.
 */
const otherCode = /^SQLITE_(?!FULL|IOERR)/;

export class StorageFaults implements Sql {
  private readonly sql: Sql;
  private first: unknown;

  constructor(sql: Sql) {
    this.sql = sql;
  }

  exec<Row extends SqlRow>(statement: string, ...values: Value[]): SqlCursor<Row> {
    try {
      return this.sql.exec<Row>(statement, ...values);
    } catch (error) {
      if (isStorageFailure(error) && !otherCode.test(failureOf(error))) this.first ??= error;
      throw error;
    }
  }

  forget(): void {
    this.first = undefined;
  }

  /**
   * Throws a `StorageFailure` if a statement has failed in that way since `forget`. The error is classified again,
   * because SQLite also reports a table without free rowids as a full disk, which `ClassSql` finds out only afterwards.
   */
  throwIfAny(): void {
    const { first } = this;
    if (first instanceof Error && isStorageFailure(first)) throw new StorageFailure(String(first), { cause: first });
  }
}
