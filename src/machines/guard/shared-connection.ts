/**
 * Keeps what a statement of a user's state machine does to its connection within one command or one start.
 *
 * The node and all commands of a turn share that connection and its transaction. So a pragma ends with its command
 * (`Pragmas`), and a `ROLLBACK` fails only that command. The other settings of a start last, because each instance has one.
 */

import { messageOf } from "../../node/base/refusals.ts";
import { parentsOf } from "../../support/sql/definitions.ts";
import type { KeyedSchema } from "../../support/sql/key-actions.ts";
import { connectionSettings, type Frame, isImitated, Pragmas, settingOf, within } from "../../support/sql/pragmas.ts";
import type { Sql, SqlCursor, SqlRow } from "../../support/sql/sql.ts";
import { readStatements, type Statement } from "../../support/sql/statement.ts";
import { readSchema, readShape } from "../../support/sql/table-shape.ts";
import { type Bindings, RefusedUse } from "./machine-sql.ts";
import { type Aborting, rollbackMessage, withoutRollback } from "./rollbacks.ts";

const notable = /\b(?:pragma|create|alter|drop|rollback)\b/i;
const rollback = /\brollback\b/i;
const legacy = "legacy_alter_table";

interface Schema extends KeyedSchema {
  readonly hasRollbacks: boolean;
  readonly aborting: WeakMap<Statement, Aborting>;
}

export class SharedConnection {
  /** The node's database, for the statements that are not the state machine's. */
  private readonly sql: Sql;
  /** Null until the present call needs them. */
  private pragmas: Pragmas | null = null;
  /** The settings that the start has switched on, and those that the present call has set. */
  private readonly lasting = new Set<string>();
  private readonly changed = new Set<string>();
  private isStarting = false;
  private known: Schema | null = null;

  constructor(sql: Sql) {
    this.sql = sql;
  }

  /** Returns `inner` under these rules. */
  over(inner: Sql): Sql {
    return { exec: (text, ...bindings) => this.exec(inner, text, bindings) };
  }

  /** The definitions at the last write. */
  get entries(): Schema["entries"] {
    return this.known?.entries ?? [];
  }

  /** Runs a start, which begins with the settings of a new connection. */
  start<Result>(work: () => Result): Result {
    for (const name of this.lasting) this.changed.add(name);
    this.lasting.clear();
    this.finish();
    [this.isStarting, this.known] = [true, null];
    try {
      return work();
    } finally {
      [this.isStarting, this.known] = [false, null];
    }
  }

  /** Discards the violations of a command that has written without foreign keys. */
  beforeCheck(): void {
    if (this.pragmas?.hasIgnoredKeys === true) this.pragmas.close();
  }

  /** Called when a command or another call has ended, in any way. */
  finish(): void {
    const { pragmas } = this;
    this.pragmas = null;
    pragmas?.close();
    if (this.changed.size === 0) return;
    for (const name of this.changed) this.sql.exec(`PRAGMA ${name} = ${Number(this.lasting.has(name))}`);
    this.changed.clear();
  }

  private exec<Row extends SqlRow>(inner: Sql, text: string, bindings: Bindings): SqlCursor<Row> {
    const isPlain = this.pragmas === null && !notable.test(text) && !this.schema.hasRollbacks;
    if (isPlain) return inner.exec(text, ...bindings);
    const statements = readStatements(text);
    for (const earlier of statements.slice(0, -1)) this.run(inner, earlier, []).toArray();
    return this.run(inner, statements.at(-1) as Statement, bindings);
  }

  private run<Row extends SqlRow>(inner: Sql, statement: Statement, bindings: Bindings): SqlCursor<Row> {
    const { kind, text } = statement;
    if (kind === "pragma") return inner.exec(this.take(statement), ...bindings);
    if (kind !== "write" && kind !== "define") return inner.exec(text, ...bindings);
    const schema = (): Schema => this.schema;
    const read = (): Aborting => withoutRollback(statement, schema);
    const aborting = kind === "write" ? this.schema.aborting.getOrInsertComputed(statement, read) : read();
    const exec = (): SqlCursor<Row> => inner.exec(aborting.text, ...bindings);
    const { pragmas, sql } = this;
    try {
      if (pragmas === null) return exec();
      const framed = (frame: () => Frame | null): SqlCursor<Row> => within(sql, refusing(frame), exec);
      if (kind === "write") return framed(() => pragmas.frameOfWrite(statement, schema()));
      return pragmas.inDefinition(statement, () => framed(() => pragmas.frameOf(statement, schema)));
    } catch (error) {
      refusing(() => pragmas?.refuseAction(error));
      pragmas?.explainMissingParent(error, schema());
      const reason = messageOf(error);
      // A plain object would have run a statement for which there is a remedy.
      const ending = reason.startsWith("With durable-raft") ? reason : rollbackMessage(reason, aborting);
      throw ending === null ? error : new RefusedUse(ending, { cause: error });
    } finally {
      if (kind === "define") this.known = null;
    }
  }

  /** Returns the statement to run in place of this pragma. */
  private take(statement: Statement): string {
    const { name, isOn } = settingOf(statement);
    if (isOn !== undefined && (connectionSettings.has(name) || name === legacy)) {
      this.changed.add(name);
      if (this.isStarting) this.lasting[isOn ? "add" : "delete"](name);
      if (name === legacy) this.pragmasOfCall.take(statement);
      return statement.text;
    }
    // Imitating a pragma that changes nothing would reset SQLite's count of deferred violations.
    const isIdle = name === "foreign_keys" && isOn === true && this.pragmas?.hasForeignKeys !== false;
    if (isIdle || !isImitated(name)) return statement.text;
    return this.pragmasOfCall.take(statement);
  }

  private get pragmasOfCall(): Pragmas {
    if (this.pragmas !== null) return this.pragmas;
    this.pragmas = new Pragmas(this.sql);
    this.pragmas.takeOver({ [legacy]: this.lasting.has(legacy) });
    // The frame of a definition switches it off.
    if (this.lasting.has(legacy)) this.changed.add(legacy);
    return this.pragmas;
  }

  private get schema(): Schema {
    return (this.known ??= schemaOf(this.sql));
  }
}

function schemaOf(sql: Sql): Schema {
  const entries = readSchema(sql);
  let tables: Schema["tables"] | undefined;
  return {
    entries,
    hasRollbacks: entries.some((entry) => rollback.test(entry.sql)),
    aborting: new WeakMap(),
    get tables() {
      return (tables ??= entries
        .filter(({ type }) => type === "table")
        .map(({ name, sql: definition }) => ({
          name,
          definition,
          parents: parentsOf(definition),
          get uniqueColumns() {
            return definition.startsWith("CREATE VIRTUAL") ? new Set<string>() : readShape(sql, name).uniqueColumns;
          },
        })));
    },
  };
}

/** Runs a rule whose error is a refusal. */
function refusing<Result>(rule: () => Result): Result {
  try {
    return rule();
  } catch (error) {
    throw new RefusedUse(messageOf(error), { cause: error });
  }
}
