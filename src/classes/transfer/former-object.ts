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
import type { ReplicatedClass } from "../base/replicated-class.ts";
import { thrownText } from "../base/thrown-text.ts";
import { isIndexGroup } from "../calls/id-index.ts";
import { isUnique } from "../calls/ids.ts";
import { isRehearsalGroup, plainGroupOf } from "../calls/object-names.ts";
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

export function formerObjectOf(group: string, namespace: DurableObjectNamespace): ReplicatedClass["former"] {
  if (isIndexGroup(group) || isRehearsalGroup(group) || isUnique(group)) return undefined;
  const requireEmpty = async (name: string): Promise<void> => {
    if (!nodeName.test(name) && (await visit(namespace, name))) throw hidesData();
  };
  return { name: plainGroupOf(group), requireEmpty };
}

/**
 * Call it before a move to a new replicated object. If the user has given `movable` the new class name, an empty object
 * would move in, and hide the data under the old name. A failed visit is ignored, so that the plain objects keep serving.
 */
export async function requireNoFormerData(namespace: DurableObjectNamespace, name: string): Promise<void> {
  if (!nodeName.test(name) && (await visit(namespace, name).catch(() => false))) throw hidesData();
}

function hidesData(): Error {
  return new Error(`This replicated object would start empty, but the plain object of its name has data. ${remedy}`);
}

/** Returns whether the plain object has data. */
async function visit(namespace: DurableObjectNamespace, name: string): Promise<boolean> {
  try {
    return await withTimeout(visitMs, async (signal) => {
      const { status } = await namespace.getByName(name).fetch(visitUrl, { method: "POST", signal });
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
 * constructor of a subclass. So this error also answers a visit.
 */
export function requireNamed({ id, storage }: DurableObjectState): void {
  if (id.name === undefined) throw new Error(needsName + (hasStored(storage) ? withData : ""));
}

/** Makes an object that is not a node fail every event but a visit. If its constructor threw, each visit would log an exception. */
export function serveVisitsOnly(object: object, { storage }: DurableObjectState, refusal: Error): void {
  const refuse = (): never => {
    throw refusal;
  };
  const fetch = (request: Request): Promise<Response> => (request.url === visitUrl ? answerVisit(storage) : refuse());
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
