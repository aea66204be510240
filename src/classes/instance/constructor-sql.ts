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
import { readStatements, type Statement } from "../../support/sql/statement.ts";
import { folded } from "../../support/sql/tokens.ts";

export const noRows = "SELECT 1 WHERE 0";

export interface ConstructorMode {
  /** Whether each write is undone at once, so that reads find the stored rows. */
  readonly skipsWrites: boolean;
  /**
   * - `checked`: a definition that changes nothing ends as in a plain object, and any other is refused.
   * - `skipped`: none has an effect or an error.
   * - `run`: they change the tables, as a part of the present command.
   */
  readonly definitions: "checked" | "skipped" | "run";
}

/** SQLite's errors for a definition that has run before. It has no `ADD COLUMN IF NOT EXISTS`, so constructors catch them. */
const hasRunBefore = /^(?:duplicate column name|no such (?:column|table|index|view|trigger)|.* already exists: )/;

export class ConstructorSql {
  readonly mode: ConstructorMode;
  /** How many skipped writes would have changed something. */
  skipped = 0;
  /** Whether a change of the tables was refused. */
  hasTriedChange = false;
  /**
   * The views, triggers and indexes whose `DROP` was skipped, until they are created again as they were. Constructors
   * do that to keep them current, which should not cost each start a migration.
   */
  private readonly dropped = new Set<string>();
  private hasDropped = false;
  private readonly host: SqlHost;

  constructor(host: SqlHost, mode: ConstructorMode) {
    this.host = host;
    this.mode = mode;
  }

  /** Whether the code would have changed the tables of a plain object, and has not changed these. */
  get lacksDefinitions(): boolean {
    return this.hasTriedChange || this.dropped.size > 0;
  }

  /**
   * Returns the filtered SQL for the constructor.
   *
   * @param sql the SQL of the present call
   */
  over(sql: Sql): Sql {
    return statementwise((statement, values) => {
      if (statement.kind === "define" && this.skips(withinFence(statement))) return sql.exec(noRows);
      // A dropped trigger or unique index would not have seen this write.
      if (statement.kind === "write") this.hasTriedChange ||= this.dropped.size > 0;
      if (statement.kind === "write" && this.mode.skipsWrites) return this.skip(statement, values);
      return sql.exec(statement.text, ...values);
    });
  }

  private skips(definition: Statement): boolean {
    if (this.mode.definitions !== "checked") return this.mode.definitions === "skipped";
    if (this.changesNothing(definition)) return true;
    if (!this.hasDropped) this.throwIfRunBefore(definition);
    this.hasTriedChange = true;
    return false;
  }

  private changesNothing(definition: Statement): boolean {
    const { verb, type, name, isConditional, body } = subjectOf(definition);
    const key = `${type} ${name}`;
    const entry = this.host.capture.watch().entries.find((one) => one.type === type && folded(one.name) === name);
    if (verb === "alter") return false;
    if (entry === undefined) return verb === "drop" && isConditional;
    if (verb === "drop" && type !== "table") {
      this.dropped.add(key);
      return (this.hasDropped = true);
    }
    if (verb !== "create") return false;
    if (!this.dropped.delete(key)) return isConditional;
    return readStatements(entry.sql).every((stored) => subjectOf(stored).body === body);
  }

  private throwIfRunBefore({ text }: Statement): void {
    try {
      this.host.runner.undone(() => this.host.sql.exec(text));
    } catch (error) {
      if (error instanceof Error && hasRunBefore.test(error.message)) throw error;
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

/** Reads what a definition creates or drops. `body` is what SQLite stores of it, apart from the name and the spaces. */
function subjectOf({ text, tokens }: Statement) {
  const typeAt = tokens.findIndex(({ key }) => ["table", "index", "view", "trigger"].includes(key));
  const isConditional = tokens[typeAt + 1]?.key === "if";
  const first = 1 + (isConditional ? tokens.findIndex(({ key }) => key === "exists") : typeAt);
  const nameAt = tokens[first + 1]?.key === "." ? first + 2 : first;
  const rest = [...tokens.slice(1, typeAt), ...tokens.slice(nameAt + 1)].filter(({ key }) => key !== ";");
  const body = rest.map(({ key, start, end }) => key || text.slice(start, end)).join(" ");
  return { verb: tokens[0]?.key, type: tokens[typeAt]?.key, name: tokens[nameAt]?.value, isConditional, body };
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
