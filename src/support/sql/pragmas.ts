/**
 * Imitates the pragmas that a class or a state machine sets, for the length of its call or the life of its instance.
 *
 * A migration often runs `PRAGMA foreign_keys = OFF` before it rebuilds a table. We can't pass that to SQLite. The
 * user's code shares the connection with its node, where the setting would outlast the call, and no other node would have it.
 * So `Pragmas` only stores the value of each such pragma. It then puts statements with the same effect around each write
 * or definition of that code. Those are its "frame".
 *
 * In a plain object, a pragma lasts until the object restarts. So a wrapped class keeps its pragmas from one call to
 * the next.
 */

import { type ForeignKey, keyIndexes } from "./definitions.ts";
import type { Value } from "./insert-rows.ts";
import { listed, literal, mentionOfRow, quoted } from "./table-shape.ts";
import { folded } from "./tokens.ts";
import type { Sql } from "./sql.ts";
import { actingParents, childrenOf, type KeyedSchema, type KeyedTable, writtenTables } from "./key-actions.ts";
import { type Statement, tableAfter } from "./statement.ts";
import { keysTo, parentColumns, refuseLongSearches } from "./key-searches.ts";

/**
 * The statements that run before and after a statement of the class. If that statement is a definition, every node runs
 * them.
 */
export interface Frame {
  readonly before: readonly string[];
  readonly after: readonly string[];
}

const defaults = { foreign_keys: true, defer_foreign_keys: false, legacy_alter_table: false };
type Name = keyof typeof defaults;

/** The other pragmas that stay with a connection, and change what its statements do. Each is off at first. */
export const connectionSettings: ReadonlySet<string> = new Set([
  "case_sensitive_like",
  "ignore_check_constraints",
  "recursive_triggers",
  "reverse_unordered_selects",
]);

/** The pragmas that stay with the instance of a wrapped class, and so apply to its later calls. */
export type LastingPragmas = { [Kept in Exclude<Name, "defer_foreign_keys">]?: boolean };

/** The pragmas that one statement leaves to the next, when each has a transaction of its own (`LazySegment`). */
export interface SegmentPragmas {
  readonly values: Readonly<typeof defaults>;
  readonly isUncommitted: boolean;
}

/**
 * Where we can't skip the action of a foreign key, such as `ON DELETE CASCADE`, a trigger aborts the statement instead.
 * Its error has this prefix and the name of the parent table, by which `refuseAction` recognizes it.
 */
const actionMarker = "raft_action_for ";
/** Makes each `EXPLAIN` a new text, because the platform could reuse what it has compiled for earlier tables. */
let explained = 0;

/**
 * The pragmas of one run of a user's code. SQLite ignores `foreign_keys = OFF` within a transaction, and each call is
 * one. So we defer the checks and then discard them, and temporary triggers skip the actions of foreign keys.
 *
 * A pragma takes effect at once. Only `lasting` carries it beyond the run. It does not take an `OFF` that a plain
 * object would have ignored because it had an open transaction.
 */
export class Pragmas {
  /** Whether checks have been deferred, so that they are due at the end of the call. */
  hasDeferred = false;
  /** Whether a statement has written without foreign keys, so that they need not hold at the end. */
  hasIgnoredKeys = false;
  /** Whether a plain object would have an open transaction, as it has after a write. SQLite then ignores `foreign_keys = OFF`. */
  isUncommitted = false;
  /** Null for a `Replicated` class. */
  private lasting: LastingPragmas | null = null;
  private hasSwitchedOff = false;
  /** Whether a transaction of the class has begun without foreign keys. SQLite would not switch them on in it. */
  private staysOff = false;
  private readonly values = { ...defaults };
  private readonly sql: Sql;

  constructor(sql: Sql) {
    this.sql = sql;
  }

  get hasForeignKeys(): boolean {
    return this.values.foreign_keys;
  }

  /** Begins a run of a wrapped class with the pragmas of its instance, and stores their changes there. */
  takeOver(lasting: LastingPragmas): void {
    this.lasting = lasting;
    this.setAll(lasting);
  }

  /** Call it for `deleteAll`, which gives a plain object a new connection. */
  reset(): void {
    for (const name of Object.keys(defaults) as Name[]) {
      if (this.values[name] !== defaults[name]) this.choose(name, defaults[name]);
    }
  }

  suspend(): SegmentPragmas {
    return { values: { ...this.values }, isUncommitted: this.isUncommitted };
  }

  resume({ values, isUncommitted }: SegmentPragmas): void {
    this.setAll(values);
    this.isUncommitted = isUncommitted;
  }

  /**
   * Call it if the first write after a commit has failed. If the statement does not even compile, a plain object would
   * have begun no transaction, so this clears `isUncommitted`.
   */
  firstWriteFailed(text: string, values: readonly Value[]): void {
    if (this.lasting === null) return;
    explained += 1;
    try {
      this.sql.exec(`EXPLAIN /* ${explained} */ ${text}`, ...values).toArray();
    } catch {
      this.isUncommitted = false;
    }
  }

  /** Returns the statement to run in place of this pragma. */
  take(statement: Statement): string {
    const { name, isOn } = settingOf(statement);
    if (!isImitated(name)) return statement.text;
    if (isOn === undefined) return `SELECT ${Number(this.values[name])} AS ${name}`;
    if (name !== "foreign_keys" || !this.staysOff) this.choose(name, isOn);
    return "SELECT 1 WHERE 0";
  }

  inTransaction<Result>(work: () => Result): Result {
    const { staysOff } = this;
    this.staysOff = !this.hasForeignKeys;
    try {
      return work();
    } finally {
      this.staysOff = staysOff;
    }
  }

  /**
   * drizzle-kit switches foreign keys on again after the first of several rebuilds (0.31), which a plain object ignores within the
   * platform's transaction. So once they were off, no `DROP TABLE` of the step runs their actions.
   */
  inDefinition<Result>(statement: Statement, work: () => Result): Result {
    const [dropped, { hasForeignKeys }] = [this.hasSwitchedOff ? tableAfter("drop", statement) : undefined, this];
    if (dropped === undefined) return work();
    if (hasForeignKeys) this.set("foreign_keys", false);
    try {
      return work();
    } catch (error) {
      // SQLite compiles the actions on the table's children, which fails if another parent of theirs is gone.
      advise(error, (missing) => missing !== dropped, "drop a table before those that it refers to");
      throw error;
    } finally {
      if (hasForeignKeys) this.set("foreign_keys", true);
    }
  }

  private choose(name: Name, isOn: boolean): void {
    this.set(name, isOn);
    const isIgnored = name === "foreign_keys" && !isOn && this.isUncommitted;
    if (this.lasting !== null && name !== "defer_foreign_keys" && !isIgnored) this.lasting[name] = isOn;
  }

  private setAll(values: LastingPragmas): void {
    for (const [name, isOn] of Object.entries(values) as [Name, boolean][]) {
      if (isOn !== this.values[name]) this.set(name, isOn);
    }
  }

  private set(name: Name, isOn: boolean): void {
    this.values[name] = isOn;
    this.hasSwitchedOff ||= !this.hasForeignKeys;
    this.hasDeferred ||= this.values.defer_foreign_keys;
    if (name !== "legacy_alter_table") this.sql.exec(`PRAGMA defer_foreign_keys = ${this.defers ? "ON" : "OFF"}`);
  }

  /**
   * With `foreign_keys = OFF`, a write must not run the actions of foreign keys. Returns the frame of triggers that
   * prevents that, or null if the write needs none. For a wrapped class, the triggers skip the actions. But on a table
   * that the statement itself writes, a trigger can't skip the actions alone. There, and for other classes, the
   * triggers abort the statement.
   */
  frameOfWrite(statement: Statement, schema: KeyedSchema): Frame | null {
    if (this.hasForeignKeys) return null;
    this.hasIgnoredKeys = true;
    const parents = actingParents(statement, schema).map(({ name }) => folded(name));
    if (parents.length === 0) return null;
    const written = writtenTables(statement, schema);
    const children = [...new Set(parents.flatMap((parent) => childrenOf(parent, schema)))];
    const skipped = children.filter((child) => this.lasting !== null && !written.includes(child));
    const keys = parents
      .flatMap((parent) => keysTo(this.sql, parent, schema))
      .filter(({ child }) => skipped.every(({ name }) => name !== child));
    return withTriggers([...this.keepingRows(skipped), ...keys.flatMap((key) => this.stoppingActions(key))]);
  }

  /** Throws the refusal if a trigger of `frameOfWrite` has caused this error. */
  refuseAction(error: unknown): void {
    const parent = new RegExp(`^${actionMarker}(.*?): SQLITE_CONSTRAINT`, "s").exec(
      error instanceof Error ? error.message : "",
    )?.[1];
    if (parent === undefined) return;
    throw new Error(
      `PRAGMA foreign_keys = OFF can't keep this statement from changing the rows that refer to ${parent}. ` +
        "Use UPDATE or ON CONFLICT DO UPDATE and keep the keys, or copy the rows to a new table and drop the old one.",
    );
  }

  /** With foreign keys off, a plain object writes to a table whose parent is missing. Here they are only deferred, so SQLite refuses. */
  explainMissingParent(error: unknown, schema: KeyedSchema): void {
    if (this.hasForeignKeys) return;
    advise(error, (missing) => childrenOf(missing, schema).length > 0, "create a table before those that refer to it");
  }

  /** Returns the triggers that skip all updates and deletions in these tables. */
  private keepingRows(tables: readonly KeyedTable[]): readonly string[] {
    return tables.flatMap(({ name }) => [
      `BEFORE UPDATE ON ${quoted(name)} BEGIN SELECT RAISE(IGNORE);${mentionOfRow(this.sql, name)} END`,
      `BEFORE DELETE ON ${quoted(name)} BEGIN SELECT RAISE(IGNORE); END`,
    ]);
  }

  /** Returns the triggers that end a statement at an action of this key. SQLite runs an action when the row has lost its parent. */
  private stoppingActions(key: ForeignKey): readonly string[] {
    const { child, parent, from } = key;
    const old = from.map((column) => `OLD.${quoted(column)}`);
    const isParent = parentColumns(this.sql, key).map((column, at) => `p.${quoted(column)} = +${old[at] ?? "NULL"}`);
    const isLost = [
      ...old.map((value) => `${value} IS NOT NULL`),
      `NOT EXISTS (SELECT 1 FROM ${quoted(parent)} AS p WHERE ${isParent.join(" AND ") || "1"})`,
    ];
    const stop = `ON ${quoted(child)} WHEN ${isLost.join(" AND ")} BEGIN SELECT RAISE(ABORT, ${literal(actionMarker + parent)});`;
    return [
      `BEFORE UPDATE OF ${listed(from)} ${stop}${mentionOfRow(this.sql, child)} END`,
      `BEFORE DELETE ${stop} END`,
    ];
  }

  /** Returns what makes each node run this definition by the present pragmas. */
  frameOf(statement: Statement, schema: () => KeyedSchema): Frame {
    const dropped = this.hasForeignKeys ? undefined : tableAfter("drop", statement);
    if (dropped !== undefined) {
      this.hasIgnoredKeys = true;
      const guards = withTriggers(this.keepingRows(childrenOf(dropped, schema())));
      // Deferred checks still look for the children of each dropped row.
      const keys = keysTo(this.sql, dropped, schema());
      if (schema().tables.some(({ name }) => folded(name) === dropped)) refuseLongSearches(this.sql, keys);
      const indexes = keyIndexes(this.sql, keys);
      // This resets SQLite's count of violations. While there are any, it searches the children of each new row.
      const reset = keys.length === 0 ? [] : ["PRAGMA defer_foreign_keys = OFF", "PRAGMA defer_foreign_keys = ON"];
      return {
        before: [...indexes.before, ...guards.before],
        after: [...guards.after, ...indexes.after, ...reset],
      };
    }
    const altered = this.values.legacy_alter_table ? tableAfter("alter", statement) : undefined;
    if (altered === undefined) return { before: [], after: [] };
    const { tokens } = statement;
    const renames = tokens.at(-3)?.key === "rename" && tokens.at(-2)?.key === "to";
    if (renames && !this.hasForeignKeys && childrenOf(altered, schema()).some(({ name }) => folded(name) !== altered)) {
      throw new Error(
        `The foreign keys that refer to ${altered} would follow its new name, in spite of the pragmas. ` +
          "Create the new table under another name, drop the old one, and rename the new one.",
      );
    }
    return { before: ["PRAGMA legacy_alter_table = ON"], after: ["PRAGMA legacy_alter_table = OFF"] };
  }

  /** Call it when the code of the class has ended, in any way. */
  close(): void {
    if (this.defers) this.sql.exec("PRAGMA defer_foreign_keys = OFF");
  }

  private get defers(): boolean {
    return this.values.defer_foreign_keys || !this.hasForeignKeys;
  }
}

/** The name of a pragma, and its argument as a switch if it has one. */
export function settingOf({ tokens }: Statement): { readonly name: string; readonly isOn: boolean | undefined } {
  const at = tokens.findIndex(({ key }) => key === "pragma") + 1;
  const [first, ...rest] = tokens.slice(tokens[at + 1]?.key === "." ? at + 2 : at);
  const value = rest.find(({ key }) => !["=", "(", "+"].includes(key))?.value;
  const isOn = value === undefined ? undefined : ["on", "yes", "true"].includes(value) || Number(value) > 0;
  return { name: first?.value ?? "", isOn };
}

export function isImitated(name: string): name is Name {
  return Object.hasOwn(defaults, name);
}

/** Runs a statement between those of its frame. */
export function within<Result>(sql: Sql, frame: Frame | null, run: () => Result): Result {
  try {
    for (const text of frame?.before ?? []) sql.exec(text);
    return run();
  } finally {
    for (const text of frame?.after ?? []) sql.exec(text);
  }
}

/** Adds a remedy to SQLite's error for a missing parent. It goes before the message, which must end with the error code. */
function advise(error: unknown, isParent: (missing: string) => boolean, remedy: string): void {
  if (!(error instanceof Error)) return;
  const missing = /^no such table: main\.(.*): SQLITE_ERROR$/s.exec(error.message)?.[1];
  if (missing === undefined || !isParent(folded(missing))) return;
  error.message = `With durable-raft, ${remedy}: ${error.message}`;
}

/** @param triggers the text of each after its name */
function withTriggers(triggers: readonly string[]): Frame {
  return {
    before: triggers.map((trigger, at) => `CREATE TRIGGER raft_watch_keep_${at} ${trigger}`),
    after: triggers.map((_, at) => `DROP TRIGGER IF EXISTS raft_watch_keep_${at}`),
  };
}
