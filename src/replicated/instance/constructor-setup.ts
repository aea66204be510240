/** Keeps what a constructor does to set up its tables, which a replicated object does once, with its first call. */

import type { Sql } from "../../state-machine.ts";
import type { Scope } from "../machine/replicated-class.ts";
import { readStatements, type Statement, tableAfter } from "../tables/statement.ts";

export class ConstructorSetup {
  /** Whether the constructor, or code that it has started, was refused the storage and may have given up without a word. */
  isUnfinished = false;
  readonly statements: string[] = [];
  private readonly callbacks: (() => unknown)[] = [];
  /** The words of each read that was refused, unless it has only tried whether a column exists. */
  private readonly reads: (readonly string[])[] = [];
  private hasAltered = false;
  /** That of the migration step in which the callbacks last ran, if the constructor alters a table. */
  private callbackScope: Scope | null = null;
  /** Test tools pass a callback of their own, which leaves the storage alone. */
  private hasCallbackUsedStorage = false;

  get mistake(): Error | null {
    if (this.reads.length > 0) return misled("has caught the refusal of a read");
    return this.hasCallbackUsedStorage ? misled("alters a table outside of its callback") : null;
  }

  get awaits(): boolean {
    return this.callbacks.length > 0;
  }

  /** Returns false for SQL that can't wait, because it has a result or must not run twice. */
  addStatement(text: string): boolean {
    const statements = readStatements(text).filter((statement) => !enablesForeignKeys(statement));
    if (statements.length === 0) return true;
    const canWait = statements.every(({ tokens }) => {
      const keys = tokens.slice(0, 6).map(({ key }) => key);
      return (keys[0] === "create" && keys.includes("exists")) || (keys[0] === "alter" && keys.includes("add"));
    });
    if (!canWait) return false;
    for (const statement of statements) {
      this.statements.splice(positionOf(statement, this.statements), 0, statement.text);
      const altered = tableAfter("alter", statement);
      if (altered === undefined) continue;
      this.hasAltered = true;
      if (this.reads.at(-1)?.includes(altered) === true) this.reads.pop();
    }
    return true;
  }

  /** Called whenever code of the class reaches for the storage. */
  used(scope: Scope): void {
    this.hasCallbackUsedStorage ||= scope === this.callbackScope;
  }

  refusedRead(text: string): void {
    this.reads.push(readStatements(text).flatMap(({ tokens }) => tokens.map(({ value }) => value)));
  }

  /** Takes the argument of `blockConcurrencyWhile`. */
  addCallback(callback: () => unknown): void {
    this.callbacks.push(callback);
  }

  runStatements(sql: Sql): void {
    for (const statement of this.statements) {
      try {
        sql.exec(statement);
      } catch (error) {
        // SQLite has no `ADD COLUMN IF NOT EXISTS`, so constructors catch this.
        if (!/^alter/i.test(statement) || !String(error).includes("duplicate column name")) throw error;
      }
    }
  }

  /** Throws an error if they fill fields of the object, which would be empty on the next node and after a restart. */
  async runCallbacks(object: object, scope: Scope): Promise<void> {
    const { sql, parts } = scope;
    const before = new Map(Object.entries(object).map(([name, value]) => [name, contentOf(value)]));
    if (this.hasAltered) this.callbackScope = scope;
    for (const callback of this.callbacks) await callback();
    const [field = fieldSetBy(this.callbacks, object)] =
      Object.entries(object).find(([name, value]) => !isSame(contentOf(value), before.get(name))) ?? [];
    // Variables outside of the object can't be seen. Callbacks that leave the storage empty were there to fill some.
    const isEmpty =
      parts.schedules.alarmMs === null &&
      sql.exec("SELECT 1 FROM sqlite_schema LIMIT 1").toArray().length + [...parts.values.list({ limit: 1 })].length ===
        0;
    if (field === undefined && !isEmpty) return;
    throw new TypeError(
      `The constructor's blockConcurrencyWhile() ${field === undefined ? "stores nothing" : `sets the field ${field}`}, but it runs ` +
        "once and on one node. Read values from the storage in the methods that need them.",
    );
  }
}

/**
 * In a constructor each read fails and each `ALTER TABLE` succeeds, whatever the tables are. Code that concludes "not migrated yet"
 * from that would repeat its migration on newer rows.
 */
function misled(what: string): Error {
  return new Error(
    `The constructor ${what}. It runs on every node, so it can't use the storage to see what is migrated. ` +
      "Move that into the callback of blockConcurrencyWhile(), or to onCreate() and onMigrate().",
  );
}

/** They are always on when a call begins. */
function enablesForeignKeys({ tokens }: Statement): boolean {
  return /^pragma foreign_keys [=(] (?:on|1|true|yes)(?: \))?$/.test(tokens.map(({ value }) => value).join(" "));
}

/** A constructor can alter the table of older objects first, and catch the error in new ones. So its creation goes before that. */
function positionOf(statement: Statement, earlier: readonly string[]): number {
  const table = tableAfter("create", statement);
  const alters = (text: string): boolean => readStatements(text).some((one) => tableAfter("alter", one) === table);
  const at = table === undefined ? -1 : earlier.findIndex(alters);
  return at < 0 ? earlier.length : at;
}

/** Lists a value with all that its maps, sets, arrays and plain objects hold. Objects of libraries can have caches. */
function contentOf(value: unknown): readonly unknown[] {
  const content = [value];
  const seen = new Set<unknown>();
  for (const one of content) {
    if (seen.has(one) || !isContainer(one)) continue;
    seen.add(one);
    for (const pair of one instanceof Map || one instanceof Set ? one.entries() : valuesOf(one)) {
      content.push(...pair);
    }
  }
  return content;
}

/** A getter holds nothing: `databaseSize` of a kept `ctx.storage` grows with the tables. */
function valuesOf(holder: object): readonly (readonly unknown[])[] {
  return Object.keys(holder).map((name) => [name, Object.getOwnPropertyDescriptor(holder, name)?.value as unknown]);
}

function isContainer(value: unknown): value is object {
  if (typeof value !== "object" || value === null) return false;
  const prototypes: unknown[] = [Map.prototype, Set.prototype, Array.prototype, Object.prototype, null];
  return prototypes.includes(Object.getPrototypeOf(value));
}

function isSame(one: readonly unknown[], other: readonly unknown[] = [undefined]): boolean {
  return one.length === other.length && one.every((value, at) => Object.is(value, other[at]));
}

/**
 * Reads the source of the callbacks, and of the methods that they call. The storage is still empty when they first run, so they
 * may have found nothing to put into a field. And private fields can't be seen otherwise.
 */
function fieldSetBy(callbacks: readonly unknown[], object: object): string | undefined {
  const code = new Set(callbacks);
  for (const one of code) {
    const uses = String(one).matchAll(/\bthis\.(#?[\w$]+)(?:\s*(=(?!=)|\?\?=|\|\|=)|(\.(?:set|add|push)\()|\()/g);
    for (const [, name = "", assigns, adds] of uses) {
      // A getter could do anything.
      const value: unknown = Object.getOwnPropertyDescriptor(object, name)?.value;
      if (assigns !== undefined ? name !== "sql" : adds !== undefined && (isContainer(value) || name.startsWith("#"))) {
        return name;
      }
      if (assigns === undefined && adds === undefined) code.add(Reflect.get(object, name));
    }
  }
  return undefined;
}
