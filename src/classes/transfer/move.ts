/**
 * Moves the tables of a plain Durable Object into a replicated one, which takes its place.
 *
 * The copy runs in the plain object, which goes on serving meanwhile. It sends all rows, and then repeatedly those that
 * have changed. Only the last pass runs in `blockConcurrencyWhile`, and at its end the object "departs": it stores that
 * it has moved, and refuses writes from then on.
 */

import { workerEnv } from "../../support/platform/worker-runtime.ts";
import type { Target } from "../../group/base/target.ts";
import { nextEvent } from "../../support/platform/observed.ts";
import { classTarget } from "../calls/deployment.ts";
import { groupOf } from "../calls/object-names.ts";
import { reconnect, unlessClosed } from "../codec/lifeline.ts";
import { changeMarkOf, hasMoved, isGuarded, markAsMoved, movedKey, movedTo, refuseWrites } from "./moved-object.ts";
import { endMove, nextCopy, sendCheck, sendPages } from "./page-calls.ts";
import type { Replicated } from "../replicated.ts";
import { TableCopy } from "./table-copy.ts";
import type { TablePage } from "./table-import.ts";
import type { Identity } from "../calls/ids.ts";
import { withName } from "../calls/object-calls.ts";
import { groupEnvironment } from "../../group/client/binding-clients.ts";
import type { Wrapped } from "../replicate.ts";
import { classSchema } from "./class-schema.ts";
import { advising } from "../../group/base/errors.ts";

/** What a `movable` object adds to a copy. */
interface WholeObject {
  readonly residence: number;
  readonly identity: Identity;
  beforeLastPass(): Promise<void>;
  /** The platform does not show an alarm whose handler is running. If the move interrupts that, it has to run again. */
  ringingMs(): number | null;
}

/**
 * This key is stored at the departure, and deleted once the replicated object knows of it. If it is still there, the
 * next call of `moveTables` sends that message again.
 */
const untoldKey = `${movedKey}-untold`;
/** While calls go on, the copy makes up to this many passes. It stops sooner if one has sent at most `fewPages`. */
const maxUpdates = 5;
const fewPages = 5;
const maxLastPasses = 10;
const timeoutMs = 25_000;
/** The running move of each object in this isolate, which concurrent calls of `moveTables` share. */
const running = new WeakMap<DurableObjectState, Promise<void>>();

export const withMoveAdvice = advising("It is safe to retry the move.");

/**
 * Copies all SQL tables of a plain object, and after `guardMove` its values, into the replicated object of this name. Meanwhile the plain one serves. At the end its
 * calls wait for a moment, until the last changes are copied, and from then on `hasMoved` is true. If it fails, call it again.
 * Values replace all those of the target, so only the first object that moves to a name can have any. An `Error` loses its
 * stack, and holes in arrays become `undefined`. If the new class keeps a migration journal with `put` and the old one has
 * other values, `put` the journal there first. Schedules and the alarm of the target wait, and `onMigrate` does not run again
 * for moved rows. Without `guardMove`, do not delete the value `durable-raft:moved`, which marks the move.
 *
 * Unlike `movable`, it only copies, for example to give an object another name. The plain class does the rest itself:
 *
 * 1. Call `guardMove(ctx)` first in the constructor, with the `ctx` that Cloudflare has passed to it. After the move, the guard
 *    closes hibernatable sockets. Close those from `accept()` yourself.
 * 2. If `hasMoved(ctx)` is true, skip the constructor's other work on the storage.
 * 3. Once `movedTo(ctx)` returns the new name, forward each call to the replicated object. Check again after each `await`.
 *
 * The copy **replaces** the rows that the target had in the copied tables, and fires no triggers. The target refuses writes to those
 * tables meanwhile, and for ten minutes after a failed copy. It does not get the plain object's id.
 *
 * If you later switch the plain class to `movable`, its option `to` must name the class that has the copies. If you have restored a
 * copy from a backup since, confirm it with `move(name, { keep: "replicated" })`.
 *
 * @param ctx the context of the plain object, which calls this function
 * @param namespace the binding of the replicated class. It needs the same tables, as `onCreate` makes them. A class of
 *   `replicate` receives the definitions and the alarm too
 */
export async function moveTables<Class extends Replicated | Wrapped>(
  ctx: DurableObjectState,
  namespace: DurableObjectNamespace<Class>,
  name: string,
  env: object = workerEnv,
): Promise<void> {
  if (!hasMoved(ctx) || ctx.storage.kv.get(untoldKey) !== undefined) {
    // A second copy would go on after the end of the first one, and undo what the replicated object has done since.
    const moving = running.getOrInsertComputed(ctx, () =>
      move(ctx, namespace, name, env).finally(() => running.delete(ctx)),
    );
    await moving.catch(withMoveAdvice);
  }
  if (movedTo(ctx) !== name) throw new Error(`This object has already moved to ${JSON.stringify(movedTo(ctx))}.`);
}

async function move<Class extends Replicated | Wrapped>(
  ctx: DurableObjectState,
  namespace: DurableObjectNamespace<Class>,
  name: string,
  env: object,
): Promise<void> {
  const destination = movedTo(ctx) ?? name;
  const target = classTarget(groupEnvironment(namespace, env), await groupOf(destination), timeoutMs);
  const depart = (): void => {
    markAsMoved(ctx, name);
    refuseWrites(ctx);
    ctx.storage.kv.put(untoldKey, true);
    // We close the WebSockets of a guarded object, because their messages could no longer be stored. An object without
    // the guard may forward those messages itself.
    const stranded = isGuarded(ctx) ? ctx.getWebSockets() : [];
    for (const socket of stranded) unlessClosed(() => socket.close(...reconnect));
  };
  if (!hasMoved(ctx)) await withName(target, name, () => copyTables(ctx, target, depart));
  await endMove(target, String(ctx.id));
  ctx.storage.kv.delete(untoldKey);
}

/** @param depart is called at a moment when both objects have the same data */
export async function copyTables(
  ctx: DurableObjectState,
  target: Target,
  depart: (alarmMs: number | null) => void,
  whole?: WholeObject,
): Promise<void> {
  const { sql, kv } = ctx.storage;
  const attempt = { copy: nextCopy(), source: String(ctx.id), step: 0, ...(whole && { residence: whole.residence }) };
  const send = async (page: TablePage): Promise<void> => {
    await sendPages(target, [{ ...page, ...attempt }]);
    attempt.step += 1;
  };
  // A class without the guard may leave values behind on purpose. The guard also hides the marks of a move.
  const copy = new TableCopy(sql, attempt.copy, send, isGuarded(ctx) ? kv : undefined, () => nextEvent(ctx));
  const check = async (): Promise<number | null> => {
    const rest = isGuarded(ctx) && {
      alarmMs: (await ctx.storage.getAlarm()) ?? whole?.ringingMs() ?? null,
      schema: classSchema(sql),
      ...(whole && { identity: whole.identity }),
    };
    await sendCheck(target, { ...attempt, ...rest, tables: copy.tables().map((table) => table.name) });
    return rest === false ? null : rest.alarmMs;
  };
  await check();
  attempt.step += 1;
  for (let updates = 0; updates < maxUpdates; updates += 1) {
    if ((await copy.update()) <= fewPages) break;
  }
  await whole?.beforeLastPass();
  await whileCallsWait(ctx, async () => {
    // The platform holds back new events. A method can still go on if this work settles its promise, as a bundle of calls does.
    for (let pass = 0; pass < maxLastPasses; pass += 1) {
      const mark = changeMarkOf(ctx);
      do await copy.update();
      while (!copy.isComplete);
      const alarmMs = await check();
      if (changeMarkOf(ctx) === mark) return depart(alarmMs);
    }
    throw new Error("The object goes on writing while its calls wait. Retry the move.");
  });
}

/** The platform resets an object whose callback throws, which would fail all waiting calls. */
export async function whileCallsWait(ctx: DurableObjectState, work: () => Promise<void>): Promise<void> {
  const errors: unknown[] = [];
  await ctx.blockConcurrencyWhile(() => work().catch((error: unknown) => void errors.push(error)));
  if (errors.length > 0) throw errors[0];
}
