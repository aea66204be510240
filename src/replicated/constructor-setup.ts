/** Keeps what a constructor does to set up its tables, which a replicated object does once, with its first call. */

import type { Sql } from "../state-machine.ts";
import type { Scope } from "./replicated-class.ts";
import { readStatements } from "./statement.ts";

export class ConstructorSetup {
  private readonly statements: string[] = [];
  private readonly callbacks: (() => unknown)[] = [];

  get awaits(): boolean {
    return this.callbacks.length > 0;
  }

  /** Returns false for SQL that can't wait, because it has a result or must not run twice. */
  addStatement(text: string): boolean {
    const canWait = readStatements(text).every(({ tokens }) => {
      const keys = tokens.slice(0, 6).map(({ key }) => key);
      return keys[0] === "create" && keys.includes("exists");
    });
    if (canWait) this.statements.push(text);
    return canWait;
  }

  /** Takes the argument of `blockConcurrencyWhile`. */
  addCallback(callback: () => unknown): void {
    this.callbacks.push(callback);
  }

  runStatements(sql: Sql): void {
    for (const statement of this.statements) sql.exec(statement);
  }

  /** Throws an error if they fill fields of the object, which would be empty on the next node and after a restart. */
  async runCallbacks(object: object, { sql, parts }: Scope): Promise<void> {
    const before = new Map(Object.entries(object));
    for (const callback of this.callbacks) await callback();
    const [field] = Object.entries(object).find(([name, value]) => !Object.is(value, before.get(name))) ?? [];
    // Private fields can't be seen. Callbacks that leave the storage empty were there to fill some.
    const isEmpty =
      parts.schedules.alarmMs === null &&
      sql.exec("SELECT 1 FROM sqlite_schema LIMIT 1").toArray().length + parts.values.list({ limit: 1 }).length === 0;
    if (field === undefined && !isEmpty) return;
    throw new TypeError(
      `The constructor's blockConcurrencyWhile() ${field === undefined ? "stores nothing" : `sets the field ${field}`}, but it runs ` +
        "once and on one node. Read values from the storage in the methods that need them.",
    );
  }
}
