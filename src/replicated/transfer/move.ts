/** Moves the tables of a plain Durable Object into a replicated one, which takes its place. */

import { env as workerEnvironment } from "cloudflare:workers";
import { groupTarget, type Target } from "../../cluster/target.ts";
import { machineTables } from "../../node/snapshot/definitions.ts";
import { groupEnvironment } from "../deployment.ts";
import { groupOf } from "../object-names.ts";
import { endMove, nextCopy, sendCheck, sendPages } from "./page-calls.ts";
import type { Replicated } from "../replicated.ts";
import { TableCopy } from "./table-copy.ts";

const movedKey = "durable-raft:moved";
/** Is set with it, until the replicated object knows of the move. */
const untoldKey = "durable-raft:moved-untold";
/** So many times the tables are compared while calls go on. Then few changes are left. */
const maxUpdates = 5;
const fewPages = 5;
const timeoutMs = 25_000;
/** The copies of the objects in this isolate. */
const running = new WeakMap<DurableObjectState, Promise<void>>();
const keeping = new WeakSet<DurableObjectStorage>();
const guarded = new WeakSet<DurableObjectStorage>();

/**
 * Copies all SQL tables of a plain object into the replicated object of this name. Meanwhile the plain one serves. At the end its
 * calls wait for a moment, until the last changes are copied, and from then on `hasMoved` is true. If it fails, call it again.
 *
 * @param ctx the context of the plain object, which calls this function
 * @param namespace the binding of the replicated class. It needs the same tables, as `onCreate` makes them
 */
export async function moveTables<Class extends Replicated>(
  ctx: DurableObjectState,
  namespace: DurableObjectNamespace<Class>,
  name: string,
  env: object = workerEnvironment,
): Promise<void> {
  if (!hasMoved(ctx) || ctx.storage.kv.get(untoldKey) !== undefined) {
    // A second copy would go on after the end of the first one, and undo what the replicated object has done since.
    const moving = running.get(ctx) ?? move(ctx, namespace, name, env).finally(() => running.delete(ctx));
    running.set(ctx, moving);
    await moving;
  }
  const movedTo = ctx.storage.kv.get(movedKey);
  if (movedTo !== name) throw new Error(`This object has already moved to ${JSON.stringify(movedTo)}.`);
}

async function move<Class extends Replicated>(
  ctx: DurableObjectState,
  namespace: DurableObjectNamespace<Class>,
  name: string,
  env: object,
): Promise<void> {
  const destination = ctx.storage.kv.get<string>(movedKey) ?? name;
  const target = groupTarget(groupEnvironment(namespace, env), await groupOf(destination), timeoutMs);
  if (!hasMoved(ctx)) await copyTables(ctx, target, name);
  await endMove(target, String(ctx.id));
  ctx.storage.kv.delete(untoldKey);
}

async function copyTables(ctx: DurableObjectState, target: Target, name: string): Promise<void> {
  const { sql } = ctx.storage;
  const attempt = { copy: nextCopy(), source: String(ctx.id), step: 0 };
  const copy = new TableCopy(sql, attempt.copy, async (page) => {
    await sendPages(target, [{ ...page, ...attempt }]);
    attempt.step += 1;
  });
  const check = (): Promise<void> => sendCheck(target, { ...attempt, tables: machineTables(sql) });
  await check();
  attempt.step += 1;
  for (let updates = 0; updates < maxUpdates; updates += 1) {
    if ((await copy.update()) <= fewPages) break;
  }
  await whileCallsWait(ctx, async () => {
    do await copy.update();
    while (!copy.isComplete);
    await check();
    ctx.storage.kv.put(movedKey, name);
    ctx.storage.kv.put(untoldKey, true);
    keepMark(ctx.storage, name);
    if (guarded.has(ctx.storage)) refuseWrites(ctx.storage);
  });
}

/** The platform resets an object whose callback throws, which would fail all waiting calls. */
async function whileCallsWait(ctx: DurableObjectState, work: () => Promise<void>): Promise<void> {
  const errors: unknown[] = [];
  await ctx.blockConcurrencyWhile(() => work().catch((error: unknown) => void errors.push(error)));
  if (errors.length > 0) throw errors[0];
}

/**
 * Call it in the constructor of a plain object, after its tables are set up. Once the object has moved, a statement that changes
 * rows throws, because the replicated object would never get them. `deleteAll` keeps the mark of the move.
 */
export function guardMove(ctx: DurableObjectState): void {
  if (guarded.has(ctx.storage)) return;
  guarded.add(ctx.storage);
  if (hasMoved(ctx)) refuseWrites(ctx.storage);
}

/** Triggers would outlast the instance, and fail a constructor that writes its initial rows again. */
function refuseWrites(storage: DurableObjectStorage): void {
  const exec = storage.sql.exec.bind(storage.sql);
  const countChanges = (): unknown => exec("SELECT total_changes() AS count").one()["count"];
  storage.sql.exec = <Row extends Record<string, SqlStorageValue>>(query: string, ...bindings: unknown[]) =>
    storage.transactionSync(() => {
      const before = countChanges();
      const cursor = exec<Row>(query, ...bindings);
      // A statement with RETURNING is counted after its last row.
      if (cursor.rowsWritten > 0) cursor.toArray();
      if (countChanges() === before) return cursor;
      throw new Error("This object has moved, so nothing was written. Pass the call to the replicated object.");
    });
}

/** Whether `moveTables` has moved this plain object. From then on it must pass its calls to the replicated one. */
export function hasMoved(ctx: DurableObjectState): boolean {
  const name = ctx.storage.kv.get(movedKey);
  if (name !== undefined) keepMark(ctx.storage, name);
  return name !== undefined;
}

/** Without the mark, writes would go to the plain object again. So `deleteAll` leaves it, in an instance that has seen it. */
function keepMark(storage: DurableObjectStorage, name: unknown): void {
  if (keeping.has(storage)) return;
  keeping.add(storage);
  const deleteAll = storage.deleteAll.bind(storage);
  storage.deleteAll = async (options) => {
    const deleted = deleteAll(options);
    // The platform commits both together.
    storage.kv.put(movedKey, name);
    await deleted;
  };
}
