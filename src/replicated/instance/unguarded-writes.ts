/** Finds writes by functions of the storage that a constructor has taken before `super`, which no guard can replace. */

import type { Value } from "../../sql/insert-rows.ts";
import type { Sql, SqlCursor, SqlRow } from "../../state-machine.ts";
import { ReadCursor } from "../tables/read-cursor.ts";
import { readStatements } from "../tables/statement.ts";

const beginsOtherwise = /\bconstructor\s*\((?![^()]*\)\s*\{\s*super\((?:[\w$,\s]|\.{3})*\))/;

/** Whether a constructor does anything before it calls `super`. A wrong yes only makes calls slower. */
export function actsBeforeSuper(subclass: object, base: object): boolean {
  if (subclass === base) return false;
  const source = Function.prototype.toString.call(subclass);
  return beginsOtherwise.test(source) || actsBeforeSuper(Object.getPrototypeOf(subclass) as object, base);
}

/** The same database. While code of the class runs, it notices changes between its own statements. */
export class UnguardedWrites implements Sql {
  private readonly sql: Sql;
  /** Null while no code of the class runs. */
  private changes: number | null = null;
  private hasFound = false;

  constructor(sql: Sql) {
    this.sql = sql;
  }

  /** Call it before code of the class. Returns the function to call after it, which throws an error if it has written so. */
  watch(): () => void {
    [this.changes, this.hasFound] = [this.count(), false];
    return () => {
      this.check();
      this.changes = null;
      if (!this.hasFound) return;
      throw new TypeError(
        "This call wrote with a storage function that the constructor bound before super(). Such writes are not " +
          "replicated. Bind the function after super().",
      );
    };
  }

  exec<Row extends SqlRow>(statement: string, ...values: Value[]): SqlCursor<Row> {
    if (this.changes === null || readStatements(statement)[0]?.kind === "read") {
      return this.sql.exec(statement, ...values);
    }
    // SQLite counts the changes of a statement when its rows are read.
    return this.guarded(() => new ReadCursor(this.sql.exec<Row>(statement, ...values) as SqlStorageCursor<Row>));
  }

  /** A full-text index writes when a transaction begins and ends. */
  attempt<Result>(transaction: (work: () => Result) => Result, work: () => Result): Result {
    if (this.changes === null) return transaction(work);
    return this.guarded(() =>
      transaction(() => {
        this.changes = this.count();
        try {
          return work();
        } finally {
          this.check();
        }
      }),
    );
  }

  private guarded<Result>(work: () => Result): Result {
    this.check();
    try {
      return work();
    } finally {
      if (this.changes !== null) this.changes = this.count();
    }
  }

  private check(): void {
    this.hasFound ||= this.count() !== this.changes;
  }

  private count(): number {
    const select = "SELECT total_changes() + count(*) + total(length(sql)) AS changes FROM sqlite_schema";
    return this.sql.exec<{ changes: number }>(select).toArray()[0]?.changes ?? 0;
  }
}
