/** Finds out whether the methods of a class can start work that goes on after they have returned. */

import { hasTable } from "../../sql/definitions.ts";
import type { Sql } from "../../state-machine.ts";

const known = new WeakMap<object, boolean>();
/** The classes whose source does not show it. */
const noted = new WeakSet<object>();
/** Exists on a node that has restarted with such a class. */
const table = "raft_watch_async";
/** Exists only from a restart to the next start, because a deploy can change the methods. */
const methodsTable = "raft_watch_awaiting";

/**
 * Nothing shows that a method has started a promise, until its code runs after the call. So this reads the source of the class.
 * A wrong yes only makes calls a little slower. After a wrong no, the leader runs the calls again (`noteAsyncCode`).
 *
 * @param base the class at which the search ends
 */
export function hasAsyncCode(subclass: object, base: object): boolean {
  if (subclass === base) return false;
  let found = known.get(subclass);
  if (found === undefined) {
    const source = Function.prototype.toString.call(subclass);
    // It runs outside of calls.
    const onRequest: unknown = Reflect.get(Reflect.get(subclass, "prototype") as object, "onRequest");
    const rest = typeof onRequest === "function" ? source.replace(String(onRequest), "") : source;
    found =
      /\basync\b|\.then\(|\bwaitUntil\(|\bblockConcurrencyWhile\(|\bqueueMicrotask\(/.test(rest) ||
      /\bsetAlarm\(|\bstorage\.(?:put|delete)\(/.test(rest) ||
      hasAsyncCode(Object.getPrototypeOf(subclass) as object, base);
    known.set(subclass, found);
  }
  return found;
}

/** Call it when a library has continued the work of a method, which the source of the class does not show. */
export function noteAsyncCode(subclass: object): void {
  known.set(subclass, true);
  noted.add(subclass);
}

/** Call it before a restart. In another isolate the node would find out again, and restart again. */
export function storeAsyncNote(subclass: object, awaiting: ReadonlySet<string>, sql: Sql): void {
  if (noted.has(subclass)) sql.exec(`CREATE TABLE IF NOT EXISTS ${table} (id INTEGER PRIMARY KEY)`);
  if (awaiting.size > 0) sql.exec(`CREATE TABLE IF NOT EXISTS ${methodsTable} (name TEXT)`);
  for (const name of awaiting) sql.exec(`INSERT INTO ${methodsTable} VALUES (?)`, name);
}

export function loadAsyncNote(subclass: object, awaiting: Set<string>, sql: Sql): void {
  if (hasTable(sql, table)) noteAsyncCode(subclass);
  if (!hasTable(sql, methodsTable)) return;
  for (const { name } of sql.exec<{ name: string }>(`SELECT name FROM ${methodsTable}`).toArray()) awaiting.add(name);
  sql.exec(`DROP TABLE ${methodsTable}`);
}
