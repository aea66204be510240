/** Holds back what a class sends within a call that has already left: the chunks of an upload, and the results of callbacks. */

import * as runtime from "cloudflare:workers";
import { OpenTarget } from "../base/runtime.ts";
import { type Gates, presentInstance, unlessDropped, whenReleased } from "./gates.ts";
import { keepContext } from "./late-code.ts";

type Callback = (...args: unknown[]) => unknown;

/** The sides of transform streams whose length is unknown. */
export const transformed = new WeakSet<object>();

/**
 * Returns a stream whose chunks and end each wait for the writes before them. A body from the runtime stays as it is: the class
 * does not feed it, and R2 needs the length that only the original knows.
 *
 * @param isLent whether it goes to a caller's callback. That needs no length, so a class's own byte stream is gated too
 */
export function gatedUpload(gates: Gates, stream: ReadableStream, isLent = false): ReadableStream {
  if (stream.locked || (!isLent && isOfBytes(stream) && !transformed.has(stream))) return stream;
  const [instance, inContext, reader] = [presentInstance(), keepContext(), stream.getReader()];
  const pull = async (controller: ReadableStreamDefaultController): Promise<void> => {
    const next = await reader.read();
    await whenReleased(gates, () => undefined, true);
    if (next.done) controller.close();
    else controller.enqueue(next.value);
  };
  return new ReadableStream(
    {
      pull: (controller) => unlessDropped(instance, () => inContext(() => pull(controller))),
      cancel: (reason) => inContext(() => reader.cancel(reason)),
    },
    { highWaterMark: 0 },
  );
}

export function gatedRequest(gates: Gates, request: Request, isLent = false): Request {
  const body = request.body && gatedUpload(gates, request.body, isLent);
  return body === request.body ? request : new Request(request, { method: request.method, body });
}

export function withGatedBody(gates: Gates, message: Request | Response, isLent: boolean): Request | Response {
  if (message instanceof Request) return gatedRequest(gates, message, isLent);
  const body = message.body && gatedUpload(gates, message.body, isLent);
  return body === message.body ? message : new Response(body, message);
}

/** All bodies from the runtime are byte streams, and only those have such a reader (Streams standard, 4.2.4). */
function isOfBytes(stream: ReadableStream): boolean {
  try {
    stream.getReader({ mode: "byob" }).releaseLock();
    return true;
  } catch {
    return false;
  }
}

interface CallbackHooks {
  readonly calledBack: () => void;
  /** They gate what is within its arguments and its result. */
  readonly incoming: (args: unknown) => unknown;
  readonly outgoing: (result: unknown) => unknown;
}

/** Runs a function, or each member of an `RpcTarget`, in a turn. Its result or error waits for the commit. Other values stay. */
export function gatedCallback(gates: Gates, value: object, hooks: CallbackHooks): object {
  const { RpcTarget } = runtime as Partial<typeof runtime>;
  if (typeof value !== "function" && !(RpcTarget !== undefined && value instanceof RpcTarget)) return value;
  const [instance, inContext] = [presentInstance(), keepContext()];
  const inTurn = async (work: () => unknown): Promise<unknown> => {
    hooks.calledBack();
    await gates.turn();
    try {
      return hooks.outgoing(await work());
    } finally {
      await whenReleased(gates, () => undefined);
    }
  };
  const run = (work: () => unknown): Promise<unknown> => unlessDropped(instance, () => inContext(() => inTurn(work)));
  const gated =
    (callback: unknown): Callback =>
    (...args) =>
      run(() => Reflect.apply(callback as Callback, value, hooks.incoming(args) as unknown[]));
  if (typeof value === "function") return gated(value);
  return new Proxy(value, {
    get: (_, name) => {
      const isOpen = value instanceof OpenTarget && name !== "then" && name !== "dup";
      // As for the target itself, its fields are private.
      if (!(isOpen || name in value) || Object.hasOwn(value, name)) return undefined;
      const member: unknown = inContext(() => Reflect.get(value, name) as unknown);
      if (typeof member === "function") return gated(member);
      return typeof name === "symbol" ? member : run(() => member);
    },
  });
}
