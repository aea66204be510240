/**
 * Warns if a class was wrapped under its old name, over the data of its plain objects.
 *
 * Suppose that a user replaces `class Cart` with `class Cart extends replicate(PlainCart)`, without a move. The nodes
 * of the replicated object "ada" have other ids than the ordinary ("plain") object "ada" had, so it starts empty, and
 * the old data seems to be lost. So a new replicated object "visits" that old id once. The object there checks its
 * storage, and logs a warning with the remedy if it has data.
 */

import { logAccess } from "../../cluster/base/log.ts";
import { internalOrigin } from "../../protocol/calls.ts";
import { withTimeout } from "../../support/time.ts";

const visitUrl = `${internalOrigin}/former-object`;
const visitMs = 5000;
/** Such a name can be that of another object's node. */
const nodeName = /\/n\d+$/;

/** The visit uses an id without a name, because a name with a slash would start a node on the plain data. */
export async function visitFormerObject(namespace: DurableObjectNamespace, name: string): Promise<void> {
  if (nodeName.test(name)) return;
  const stub = namespace.get(namespace.idFromString(namespace.idFromName(name).toString()));
  await withTimeout(visitMs, (signal) => stub.fetch(visitUrl, { method: "POST", body: name, signal }));
}

/** Makes an object that is not a node fail every event but a visit. If its constructor threw, each visit would log an exception. */
export function serveVisitsOnly(
  object: object,
  ctx: DurableObjectState,
  refusal: Error,
  hasData: () => Promise<boolean>,
): void {
  let isVisited = false;
  const refuse = (): never => {
    // The visit may have started a node with an unusual id without its name. The next event brings the name.
    if (isVisited) ctx.abort(refusal.message);
    throw refusal;
  };
  const fetch = async (request: Request): Promise<Response> => {
    if (request.url !== visitUrl) refuse();
    isVisited = true;
    const name = await request.text();
    if (await hasData()) logAccess({ event: "plain_data_left", class: object.constructor.name, name, reason });
    return new Response(null, { status: 204 });
  };
  const get = (prototype: object, name: string | symbol): unknown => {
    if (typeof name === "symbol" || name === "then" || name in Object.prototype) return Reflect.get(prototype, name);
    return name === "fetch" ? fetch : refuse;
  };
  Object.setPrototypeOf(object, new Proxy(Object.getPrototypeOf(object) as object, { get }));
}

const reason =
  "This replicated object has started empty, although the plain object of its name has data. That data is unchanged. Export " +
  "movable(PlainClass, { to }) under this class's name, and the wrapped class under a new one. See docs/replicate/move.md of durable-raft.";
