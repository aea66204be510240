/**
 * Keeps a plain object that has moved from taking writes again.
 *
 * After a move, the plain object still has its old rows, and callers can still reach it. A write there would be
 * acknowledged, but the replicated object would never get it. So the move leaves a "mark", a value under `movedKey`,
 * and this file wraps the object's storage. Once the mark is set, writes throw an error. The class does not see the
 * mark in its lists, and `deleteAll` keeps it.
 */

import { logAccess } from "../../group/base/log.ts";
import { machineTables } from "../../support/sql/definitions.ts";
import { quoted } from "../../support/sql/table-shape.ts";
import { openIterator } from "../../support/sql/open-iterator.ts";
import { withClassTablesOnly } from "../tables/user-schema.ts";
import { readStatements } from "../../support/sql/statement.ts";
import { thrownText } from "../base/thrown-text.ts";

/** Begins the keys that the library stores in a plain object. */
export const movedKey = "durable-raft:moved";
/** The key under which a `movable` object stores the step that its move has reached. */
export const departureKey = `${movedKey}-departure`;
/**
 * The most keys that can begin with `movedKey`. A list hides those keys, and so reads this many entries beyond its
 * limit.
 */
const maxMarks = 4;

/** How often `deleteAll` was called since `keepMark`. */
const erasures = new WeakMap<DurableObjectStorage, number>();
const guarded = new WeakSet<DurableObjectStorage>();
const refusing = new WeakSet<DurableObjectStorage>();

/** The name of the replicated object to which `moveTables` has moved this plain one. Undefined if it has not moved. */
export function movedTo(ctx: DurableObjectState): string | undefined {
  const name = ctx.storage.kv.get<string>(movedKey);
  if (name !== undefined) keepMark(ctx.storage);
  return name;
}

/** Whether `moveTables` has moved this plain object. From then on it must pass its calls to the replicated one. */
export function hasMoved(ctx: DurableObjectState): boolean {
  return movedTo(ctx) !== undefined;
}

/**
 * Call it first in the constructor of a plain object. Once the object has moved, a change of rows or values throws, because the
 * replicated object would never get it. The constructor and its `blockConcurrencyWhile` can still set up and migrate the tables,
 * and an error of that callback is only logged. `deleteAll` keeps the mark of the move.
 * `DROP` (children of foreign keys first) and the alarm also stay available for the clean-up.
 */
export function guardMove(ctx: DurableObjectState): void {
  if (isGuarded(ctx)) return;
  guardStorage(ctx);
  if (hasMoved(ctx)) afterSetup(ctx, () => refuseWrites(ctx));
}

/** Hides the marks of a move, and prepares `refuseWrites`. */
export function guardStorage(ctx: DurableObjectState): void {
  const { storage } = ctx;
  // The move would not recognize the guard, and leave the values behind.
  if (storage !== ctx.storage) {
    throw new TypeError("guardMove() needs the object's own ctx, not a proxy of an instrumentation.");
  }
  guarded.add(storage);
  // We wrap these functions now, and not only after the move, because the class may keep references to them.
  guardStatements(storage);
  for (const values of [storage, storage.kv]) guardValues(values, storage);
  hideMarks(storage);
  const list = storage.kv.list.bind(storage.kv);
  storage.kv.list = <Value>(options?: SyncKvListOptions) => withoutMarks(list<Value>(withSpare(options)), options);
  guardTransactions(storage);
  keepMark(storage);
}

/** Calls `work` when the constructor and all of its `blockConcurrencyWhile` have ended, which is before any call. */
function afterSetup(ctx: DurableObjectState, work: () => void): void {
  const block = ctx.blockConcurrencyWhile.bind(ctx);
  let open = 0;
  ctx.blockConcurrencyWhile = <Result>(callback: () => Promise<Result>) => {
    open += 1;
    return block(async () => {
      try {
        return await callback();
      } catch (error) {
        // The rows are out of date or dropped, so a later migration can fail on them. The object must go on forwarding its calls.
        logAccess({ event: "setup_failed", object: String(ctx.id), reason: thrownText(error) });
        return undefined as Result;
      } finally {
        open -= 1;
        if (open === 0) {
          ctx.blockConcurrencyWhile = block;
          work();
        }
      }
    });
  };
  // It runs after the constructor, and after the callbacks that were given before.
  void ctx.blockConcurrencyWhile(() => Promise.resolve());
}

export function isGuarded({ storage }: DurableObjectState): boolean {
  return guarded.has(storage);
}

export function markAsMoved({ storage }: DurableObjectState, name: string): void {
  storage.kv.put(movedKey, name);
  keepMark(storage);
}

/** Makes the guarded storage refuse writes until the object restarts. */
export function refuseWrites({ storage }: DurableObjectState): void {
  refusing.add(storage);
}

/**
 * Returns a text that differs after each change of a row, a value or a table. SQLite's count of changes is not enough,
 * because it omits the rows that `DROP` and `deleteAll` remove.
 */
export function changeMarkOf({ storage }: DurableObjectState): string {
  const { sql } = storage;
  keepMark(storage);
  const hasRows = (table: string): number => sql.exec(`SELECT 1 FROM ${quoted(table)} LIMIT 1`).toArray().length;
  const schema = sql.exec("SELECT rootpage, sql FROM sqlite_schema").toArray();
  return JSON.stringify([countChanges(sql), erasures.get(storage), schema, machineTables(sql).map(hasRows)]);
}

/** Values of `put` are rows, too. */
function countChanges(sql: Pick<SqlStorage, "exec">): unknown {
  return sql.exec("SELECT total_changes() AS count").toArray()[0]?.["count"];
}

function refusal(): Error {
  return new Error("This object has moved, so nothing was written. Pass the call to the replicated object.");
}

/**
 * Makes SQL that changes rows fail after the move. Triggers could do that too, but they would outlast the instance, and
 * fail a constructor that writes its initial rows again.
 */
function guardStatements(storage: DurableObjectStorage): void {
  const exec = storage.sql.exec.bind(storage.sql);
  storage.sql.exec = <Row extends Record<string, SqlStorageValue>>(given: string, ...bindings: unknown[]) => {
    const query = withoutTableOfMark(given, storage);
    if (!refusing.has(storage)) return exec<Row>(query, ...bindings);
    return storage.transactionSync(() => {
      const before = countChanges({ exec });
      const cursor = exec<Row>(query, ...bindings);
      // A statement with RETURNING is counted after its last row.
      if (cursor.rowsWritten > 0) cursor.toArray();
      if (countChanges({ exec }) === before) return cursor;
      throw refusal();
    });
  };
}

/** The mark can be the first value, for which the platform adds a table that SQL may not read. Kysely's migrator would fail on it. */
function withoutTableOfMark(query: string, { kv }: DurableObjectStorage): string {
  if (!/sqlite_(?:master|schema)|table_list/i.test(query) || kv.get(movedKey) === undefined) return query;
  return readStatements(query).map(withClassTablesOnly).join(";\n");
}

/** The functions with promises throw at once too, because callers rarely await a write. */
function guardValues(values: object, storage: DurableObjectStorage): void {
  for (const name of ["put", "delete"]) {
    const write = Reflect.get(values, name) as (...args: unknown[]) => unknown;
    Reflect.set(values, name, (key: unknown, ...rest: unknown[]) => {
      if (refusing.has(storage) && !(typeof key === "string" && key.startsWith(movedKey))) throw refusal();
      return write.call(values, key, ...rest);
    });
  }
}

/** A class that walks through all its values would delete the mark of the move, or fail on it. */
function hideMarks(values: Pick<DurableObjectTransaction, "list">): void {
  const list = values.list.bind(values);
  values.list = async <Value>(options?: DurableObjectListOptions) =>
    new Map(withoutMarks(await list<Value>(withSpare(options)), options));
}

/** A page that is shorter than its limit would be taken for the last one. The platform's limit has 32 bits. */
function withSpare<Options extends SyncKvListOptions>(options?: Options): Options | undefined {
  const limit = Number(options?.limit);
  return limit >= 1 && limit < 2 ** 30 ? options && { ...options, limit: limit + maxMarks } : options;
}

function withoutMarks<Value>(
  entries: Iterable<[string, Value]>,
  options?: SyncKvListOptions,
): Iterable<[string, Value]> {
  let left = options?.limit ?? Infinity;
  function* shown(): Generator<[string, Value], undefined> {
    // The spare entries are read too, because an unfinished list keeps SQLite from dropping tables.
    for (const entry of entries) {
      if (entry[0].startsWith(movedKey) || left < 1) continue;
      left -= 1;
      yield entry;
    }
  }
  const rest = shown();
  return openIterator(() => rest.next().value);
}

function guardTransactions(storage: DurableObjectStorage): void {
  const transaction = storage.transaction.bind(storage);
  storage.transaction = (work) =>
    transaction((values) => {
      guardValues(values, storage);
      hideMarks(values);
      return work(values);
    });
}

/**
 * Wraps `deleteAll` so that it keeps the mark, without which the plain object would take writes again. The wrapper
 * lasts until the object restarts.
 */
function keepMark(storage: DurableObjectStorage): void {
  if (erasures.has(storage)) return;
  erasures.set(storage, 0);
  const deleteAll = storage.deleteAll.bind(storage);
  storage.deleteAll = async (options) => {
    // Only code that a move has interrupted can still run in a `movable` object.
    if (storage.kv.get(departureKey) !== undefined) throw refusal();
    const name = storage.kv.get(movedKey);
    const deleted = deleteAll(options);
    erasures.set(storage, (erasures.get(storage) ?? 0) + 1);
    // The platform commits both together.
    if (name !== undefined) storage.kv.put(movedKey, name);
    await deleted;
  };
}
