/**
 * Asks whether a class that is replicated under its old name has data in a plain object.
 *
 * Suppose that a user replaces `class Cart` with `class Cart extends Replicated`, without a move. The nodes of the
 * replicated object "ada" have other ids than the plain object "ada" had, so it would start empty, and the old data
 * would seem to be lost. So a new replicated object first "visits" that old id. The object there only reads its
 * storage.
 */

import { internalOrigin } from "../../node/protocol/calls.ts";
import { hasTable } from "../../support/sql/definitions.ts";
import { quoted } from "../../support/sql/table-shape.ts";
import { withTimeout } from "../../support/time/time.ts";
import { holdingError, holdingStatus, namelessStub, nodeVisitUrl } from "../../node/start/outside.ts";
import type { CallBudget } from "../../node/transport/call-budget.ts";
import { type Env, inJurisdiction, jurisdictionOf } from "../../support/settings/env.ts";
import { thrownText } from "../base/thrown-text.ts";
import { isPresent } from "./occupancy.ts";
import { classSchema } from "./class-schema.ts";
import { hasValues } from "./plain-values.ts";
import { hasRows } from "./residence.ts";

export const visitUrl = `${internalOrigin}/former-object`;
const visitMs = 5000;
/** Such a name belongs to another object's node, and a visit would create that node in the wrong region. */
const nodeName = /^[\w.-]+\/n\d+$/;
const needsName = "A replicated object has a name, and no id. Call it with replicas(binding).get(name).";
const withData = " The plain object of this id has data.";
const remedy =
  "To move it in, export movable(PlainClass, { to }) under this class's name and the replicated class under a new one, " +
  "and call it through movingFrom(). See docs/replicate/move.md of durable-raft.";

/** In a jurisdiction, the plain object may be inside or outside. */
export async function requireNoPlainData(env: Env, name: string, budget?: CallBudget): Promise<void> {
  if (nodeName.test(name)) return;
  const stubs = [() => inJurisdiction(env).RAFT_NODE.getByName(name)];
  if (jurisdictionOf(env) !== undefined) stubs.push(() => namelessStub(env.RAFT_NODE, name));
  const found = await Promise.all(stubs.map((open) => budget?.run("", () => visit(open)) ?? visit(open)));
  if (found.includes(true)) throw hidesData();
}

/**
 * Call it before a move to a new replicated object. If the user has given `movable` the new class name, an empty object
 * would move in, and hide the data under the old name. A failed visit is ignored, so that the plain objects keep serving.
 */
export function requireNoFormerData(env: Env, name: string): Promise<void> {
  return requireNoPlainData(env, name).catch((error: unknown) => {
    if (!("retryable" in (error as Error))) throw error;
  });
}

function hidesData(): Error {
  return new Error(`This replicated object would start empty, but the plain object of its name has data. ${remedy}`);
}

/** Returns whether the plain object has data. */
export async function visit(open: () => DurableObjectStub): Promise<boolean> {
  try {
    return await withTimeout(visitMs, async (signal) => {
      const { status } = await open().fetch(visitUrl, { method: "POST", signal });
      if (status !== 204 && status !== 409) throw new Error(`It has responded with the status ${status}.`);
      return status === 409;
    });
  } catch (error) {
    const text = thrownText(error);
    if (text.includes(needsName)) return text.includes(withData);
    const message = `This replicated object has not started, because it could not check the plain object of its name for data. Call it again. ${text}`;
    throw Object.assign(new Error(message), { retryable: true });
  }
}

export async function answerVisit(storage: DurableObjectStorage): Promise<Response> {
  const isNode = hasTable(storage.sql, "replicated_state");
  return new Response(null, { status: !isNode && (await hasData(storage)) ? 409 : 204 });
}

/**
 * Throws if the object has no name. The platform drops a name of more than 1,024 bytes, and only an error stops the
 * constructor of a subclass. So this error also answers a visit. In a jurisdiction, each new object visits empty ones
 * without a name, which must not log an exception.
 */
export function requireNamed(ctx: DurableObjectState, env: Partial<Env>): void {
  const { id, storage } = ctx;
  if (id.name !== undefined) return;
  requireNoNamelessNode(ctx);
  if (hasStored(storage)) throw new Error(needsName + withData);
  if (env.RAFT_JURISDICTION === undefined) throw new Error(needsName);
}

/** A node can't run without its name, and an instance that has none would also get its later calls. */
export function requireNoNamelessNode({ id, storage: { sql } }: DurableObjectState): void {
  if (id.name !== undefined || !["raft_state", "raft_members"].some((name) => hasTable(sql, name))) return;
  throw new Error(`${needsName} ${holdingError(isPresent(sql) ? "data" : "traces")}`);
}

/** Makes an object that is not a node fail every event but a visit. If its constructor threw, each visit would log an exception. */
export function serveVisitsOnly(object: object, { storage }: DurableObjectState, refusal: Error): void {
  const refuse = (): never => {
    throw refusal;
  };
  const fetch = ({ url }: Request): Response | Promise<Response> => {
    if (url === nodeVisitUrl) return new Response(null, { status: holdingStatus.nothing });
    return url === visitUrl ? answerVisit(storage) : refuse();
  };
  const get = (prototype: object, name: string | symbol): unknown => {
    if (typeof name === "symbol" || name === "then" || name in Object.prototype) return Reflect.get(prototype, name);
    return name === "fetch" ? fetch : refuse;
  };
  Object.setPrototypeOf(object, new Proxy(Object.getPrototypeOf(object) as object, { get }));
}

/** Whether a plain object has rows, stored values or an alarm. */
export async function hasData(storage: DurableObjectStorage): Promise<boolean> {
  return (await storage.getAlarm()) !== null || hasStored(storage);
}

function hasStored({ sql, kv }: DurableObjectStorage): boolean {
  return hasValues(kv) || classSchema(sql).some(({ type, name }) => type === "table" && hasRows(sql, quoted(name)));
}
