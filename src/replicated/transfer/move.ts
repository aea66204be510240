/** Moves the tables of a plain Durable Object into a replicated one, which takes its place. */

import { env as workerEnvironment } from "cloudflare:workers";
import { groupTarget, type Target } from "../../cluster/target.ts";
import { machineTables } from "../../node/snapshot/definitions.ts";
import { groupEnvironment } from "../deployment.ts";
import { withoutBundles } from "../stub.ts";
import { encodeStored } from "../values.ts";
import { groupOf } from "../object-names.ts";
import { changeMarkOf, hasMoved, isGuarded, markAsMoved, movedKey, movedTo } from "./moved-object.ts";
import { endMove, nextCopy, sendCheck, sendPages } from "./page-calls.ts";
import type { Replicated } from "../replicated.ts";
import { TableCopy } from "./table-copy.ts";

export interface MoveOptions {
  /**
   * Gets the values of `put`, which do not move by themselves: at least once, and in parts that fit into a call. It runs after the
   * last rows are copied, while calls of the plain object wait. If it throws, the object has not moved.
   *
   * @param pass the same for all parts. A greater one begins again, because the object has written or the move has failed
   */
  readonly passValues?: (values: Map<string, unknown>, pass: number) => unknown;
}

/** Is set with the mark of the move, until the replicated object knows of it. */
const untoldKey = `${movedKey}-untold`;
/** So many times the tables are compared while calls go on. Then few changes are left. */
const maxUpdates = 5;
const fewPages = 5;
const maxLastPasses = 10;
const maxPart = { values: 2000, bytes: 1_000_000 } as const;
const timeoutMs = 25_000;
/** The copies of the objects in this isolate. */
const running = new WeakMap<DurableObjectState, Promise<void>>();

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
  options: MoveOptions = {},
): Promise<void> {
  const unknown = Object.keys(options).find((key) => key !== "passValues");
  if (unknown !== undefined) throw new TypeError(`moveTables() has no option ${unknown}.`);
  if ("passValues" in env) throw new TypeError("The options of moveTables() are its fifth argument, after env.");
  if (!hasMoved(ctx) || ctx.storage.kv.get(untoldKey) !== undefined) {
    // A second copy would go on after the end of the first one, and undo what the replicated object has done since.
    const moving = running.get(ctx) ?? move(ctx, namespace, name, env, options).finally(() => running.delete(ctx));
    running.set(ctx, moving);
    await moving;
  }
  if (movedTo(ctx) !== name) throw new Error(`This object has already moved to ${JSON.stringify(movedTo(ctx))}.`);
}

async function move<Class extends Replicated>(
  ctx: DurableObjectState,
  namespace: DurableObjectNamespace<Class>,
  name: string,
  env: object,
  options: MoveOptions,
): Promise<void> {
  const destination = movedTo(ctx) ?? name;
  const target = groupTarget(groupEnvironment(namespace, env), await groupOf(destination), timeoutMs);
  if (!hasMoved(ctx)) await copyTables(ctx, target, name, options);
  await endMove(target, String(ctx.id));
  ctx.storage.kv.delete(untoldKey);
}

async function copyTables(ctx: DurableObjectState, target: Target, name: string, options: MoveOptions): Promise<void> {
  refuseLeftValues(ctx, options);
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
    // The platform holds back new events. A method can still go on if this work settles its promise, as a bundle of calls does.
    for (let pass = 0; pass < maxLastPasses; pass += 1) {
      const mark = changeMarkOf(ctx);
      do await copy.update();
      while (!copy.isComplete);
      refuseLeftValues(ctx, options);
      await withoutBundles(() => passInParts(ctx, options, attempt.copy + pass / maxLastPasses));
      await check();
      if (changeMarkOf(ctx) !== mark) continue;
      markAsMoved(ctx, name);
      ctx.storage.kv.put(untoldKey, true);
      return;
    }
    throw new Error("The object goes on writing while its calls wait, perhaps in passValues. Repeat the move.");
  });
}

/** The platform resets an object whose callback throws, which would fail all waiting calls. */
async function whileCallsWait(ctx: DurableObjectState, work: () => Promise<void>): Promise<void> {
  const errors: unknown[] = [];
  await ctx.blockConcurrencyWhile(() => work().catch((error: unknown) => void errors.push(error)));
  if (errors.length > 0) throw errors[0];
}

async function passInParts(ctx: DurableObjectState, { passValues }: MoveOptions, pass: number): Promise<void> {
  if (passValues === undefined) return;
  let part = readPart(ctx, {});
  do {
    // `passValues` may change the map.
    const startAfter = [...part.keys()].at(-1) ?? "";
    await passValues(part, pass);
    part = readPart(ctx, { startAfter });
  } while (part.size > 0);
}

/** Throws an error for a value that a call would change. */
function readPart(ctx: DurableObjectState, range: SyncKvListOptions): Map<string, unknown> {
  const part = new Map<string, unknown>();
  let bytes = 0;
  for (const [key, value] of valuesOf(ctx, range)) {
    // The platform lists a lone surrogate as another character, so the next part could begin anywhere.
    if (part.has(key) || (key.includes("\uFFFD") && ctx.storage.kv.get(key) === undefined)) {
      throw new TypeError(`The key ${JSON.stringify(key)} is not valid Unicode, so it can't be moved.`);
    }
    bytes += encodeStored([key, value], `The value of ${JSON.stringify(key)} contains`).length;
    if (part.size >= maxPart.values || (part.size > 0 && bytes > maxPart.bytes)) break;
    part.set(key, value);
  }
  return part;
}

/** The values of `put`, without those of the library. */
function* valuesOf({ storage }: DurableObjectState, range: SyncKvListOptions = {}): Generator<[string, unknown]> {
  for (const entry of storage.kv.list(range)) if (!entry[0].startsWith(movedKey)) yield entry;
}

/** Programs of earlier releases have no guard, and may leave values behind on purpose. */
function refuseLeftValues(ctx: DurableObjectState, { passValues }: MoveOptions): void {
  if (passValues !== undefined || !isGuarded(ctx)) return;
  const [first] = valuesOf(ctx);
  if (first === undefined) return;
  throw new Error(
    `This object has values of put(), such as ${JSON.stringify(first[0])}. Give moveTables() the option passValues.`,
  );
}
