/**
 * Lets a node of an object answer a request with `onRequest`.
 *
 * For a class that extends `Replicated`, the request goes to one node as it is, without the log. A wrapped class takes
 * a request as an ordinary replicated call instead. The Worker does not know the kind of class beforehand, so it learns
 * that from the query by which it finds the node.
 */

import { callerOf } from "../../group/routing/transport/caller.ts";
import { ApiError } from "../../group/base/errors.ts";
import type { Target } from "../../group/base/target.ts";
import { objectName } from "../../node/protocol/calls.ts";
import { decodeResult, encodeCall } from "../codec/call-codec.ts";
import { whileResponding } from "../calls/object-calls.ts";
import { clientOf, namespaceOf, nodesOfTarget } from "../../group/client/binding-clients.ts";
import { unlessBroken } from "./start-failure.ts";

/**
 * Marks a request that comes from a client of the Worker. The node passes it to `onRequest`, so that it can't reach the
 * internal paths that only nodes and this library may call.
 */
export const forwardedHeader = "x-replicated-request";

/** The bindings that are known to have wrapped classes. */
const wrapped = new WeakSet<object>();
const attempts = 3;
/** How long we look for a leader before any node will do. It is enough for an election. */
const maxSearchMs = 8000;
/**
 * The timeout of a request that a replicated method has sent. It is as long as the timeout for one try of an effect.
 */
const maxLeftMs = 30_000;

interface Forwarding {
  /** Whether a replicated method has sent the request, which then occupies one of its node's six connections. */
  readonly isLeft: boolean;
  readonly mustHaveMoved: boolean;
  /** Is awaited before the request leaves for `onRequest`. */
  readonly prepare: () => Promise<void>;
  /** Is called when the request leaves for `onRequest`. */
  readonly onSent: () => void;
}

/** Returns null for a wrapped class, which takes the request as a call. */
export async function forward(
  target: Target,
  request: Request,
  { isLeft, mustHaveMoved, prepare, onSent }: Forwarding,
): Promise<Response | null> {
  clientOf(target).locate(request);
  if (wrapped.has(namespaceOf(target))) return null;
  const isRepeatable = request.method === "GET" || request.method === "HEAD";
  const choose = (to: Target): Promise<string> => chooseNode(to, mustHaveMoved);
  for (let attempt = 1; ; attempt += 1) {
    const node = await (callerOf(target).isNode ? choose(target) : unlessBroken(target, choose));
    if (wrapped.has(namespaceOf(target))) return null;
    await prepare();
    const forwarded = new Request(request);
    forwarded.headers.set(forwardedHeader, "1");
    try {
      const stub = nodesOfTarget(target).getByName(objectName(target.group, node));
      onSent();
      return await (isLeft ? inTime(stub, forwarded) : whileResponding(target, node, stub.fetch(forwarded)));
    } catch (error) {
      // Only `whileResponding` finds that a node hangs. Any other error may come from `onRequest`, which has run then.
      if (!(error instanceof ApiError) || !isRepeatable || isLeft || attempt === attempts) throw error;
    }
  }
}

/**
 * Returns the leader, so that all requests meet the same fields and sockets. If there is none, it returns the nearest
 * node, which may still be able to respond.
 */
export async function chooseNode(target: Target, mustHaveMoved: boolean): Promise<string> {
  // The empty name asks for the kind of class: only the node of a wrapped class returns a value for it.
  const greeting = encodeCall({ method: "", args: [], mustHaveMoved });
  const cluster = clientOf(target);
  const { position, body } = await cluster
    .query({ ...target, timeoutMs: Math.min(target.timeoutMs, maxSearchMs) }, greeting)
    .catch(() => cluster.queryNodes(target, { query: greeting, consistency: "stale" }));
  const result = decodeResult(body);
  if (result.kind === "threw" && mustHaveMoved) throw result.error;
  if (result.kind === "returned") wrapped.add(namespaceOf(target));
  return position.node;
}

async function inTime(stub: Pick<DurableObjectStub, "fetch">, request: Request): Promise<Response> {
  const call = new AbortController();
  const message = `The request of a method had no response within ${maxLeftMs} ms. It may still take effect.`;
  const timer = setTimeout(() => call.abort(new ApiError("timeout", message, { ambiguous: true })), maxLeftMs);
  const signal = AbortSignal.any([call.signal, request.signal]);
  return await stub.fetch(request, { signal }).finally(() => clearTimeout(timer));
}
