/**
 * Runs the SQL of a constructor, which meets tables that it has set up before, also on nodes that must not write.
 *
 * Constructors usually run `CREATE TABLE`, `ALTER TABLE … ADD` or `INSERT OR IGNORE` at each start. A replicated class
 * is constructed again and again, and also for a read on a follower, whose rows only the log may change. So
 * `Construction` puts this filter between the constructor and the SQL of the call. For a read it runs each write and
 * undoes it at once, and counts those that would have changed something.
 */

import type { Value } from "../../support/sql/insert-rows.ts";
import type { Sql, SqlCursor, SqlRow } from "../../support/sql/sql.ts";
import type { SqlHost } from "../tables/class-sql.ts";
import { withinFence } from "../tables/fence.ts";
import { ReadCursor } from "../../support/sql/read-cursor.ts";
import { redirected } from "../tables/search-rows.ts";
import { addsColumn, readStatements, type Statement } from "../../support/sql/statement.ts";

export const noRows = "SELECT 1 WHERE 0";

export interface ConstructorMode {
  /** Whether each write is undone at once, so that reads find the stored rows. */
  readonly skipsWrites: boolean;
  /** Whether definitions have no effect. The migration of this version has made them before. */
  readonly skipsDefinitions: boolean;
}

export class ConstructorSql {
  readonly mode: ConstructorMode;
  /** How many skipped writes would have changed something. */
  skipped = 0;
  /** How many writes the code has tried, including those that had nothing to change. */
  attempts = 0;
  private readonly host: SqlHost;

  constructor(host: SqlHost, mode: ConstructorMode) {
    this.host = host;
    this.mode = mode;
  }

  /**
   * Returns the filtered SQL for the constructor.
   *
   * @param sql the SQL of the present call
   */
  over(sql: Sql): Sql {
    return statementwise((statement, values) => {
      if (statement.kind === "define" && this.mode.skipsDefinitions) return sql.exec(noRows);
      if (addsColumn(statement)) this.refuseDuplicateColumn(statement);
      if (statement.kind === "write") this.attempts += 1;
      if (statement.kind === "write" && this.mode.skipsWrites) return this.skip(statement, values);
      return sql.exec(statement.text, ...values);
    });
  }

  /** SQLite has no `ADD COLUMN IF NOT EXISTS`, so constructors look for its own error. */
  private refuseDuplicateColumn(definition: Statement): void {
    try {
      this.host.runner.undone(() => this.host.sql.exec(withinFence(definition).text));
    } catch (error) {
      if (error instanceof Error && error.message.includes("duplicate column name")) throw error;
    }
  }

  private skip(statement: Statement, values: readonly Value[]): SqlCursor<SqlRow> {
    const { sql, runner, capture } = this.host;
    const { text } = redirected(withinFence(statement), capture.watch().writtenSearches);
    return runner.undone(() => {
      const cursor = new ReadCursor(sql.exec(text, ...values) as SqlStorageCursor<SqlRow>);
      if (sql.exec("SELECT 1 WHERE changes() > 0").toArray().length > 0) this.skipped += 1;
      return cursor;
    });
  }
}

/**
 * Returns an `Sql` that splits each text into statements, and passes them to `run` one at a time. The bound values go
 * to the last statement, whose rows are the result.
 */
export function statementwise(run: (statement: Statement, values: readonly Value[]) => SqlCursor<SqlRow>): Sql {
  return {
    exec: <Row extends SqlRow>(text: string, ...values: Value[]) =>
      readStatements(text)
        .map((statement, at, all) => run(statement, at === all.length - 1 ? values : []))
        .at(-1) as SqlCursor<Row>,
  };
}
