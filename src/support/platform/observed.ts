/**
 * The behaviour of the runtime that this library uses although the platform does not document it.
 *
 * Cloudflare updates the runtime under running Workers, so any of this can change without notice. It is therefore
 * collected here, and correctness must never depend on it. A use may only gain speed or the length of a stream, and its
 * comment says what a change would cost. `test/runtime/workerd/observed.test.ts` tests those uses, and `raftctl check` probes
 * the ones that gain speed in a deployment. The module also reads the compatibility flags that the library has to
 * follow.
 */

import { settlesAtOnce } from "../time/time.ts";

export type ObjectEvents = Pick<DurableObjectState, "blockConcurrencyWhile"> & {
  readonly storage: Pick<DurableObjectStorage, "sync">;
};

/** The platform's own function, because the methods of replicated classes run with a replaced `setTimeout`. */
const platformTimeout = setTimeout;

/**
 * Resolves in a later event of this object, and so after all microtasks, however many they become.
 *
 * Only a timer is specified to do that, but it is the last choice. On Cloudflare's network the clock never passes the
 * earliest pending timer, and a new timer counts from that clock (workerd, `IoContext::now`). So a chain of timers
 * stops the clock.
 *
 * An empty `blockConcurrencyWhile` is tried first, and then `storage.sync()`. Each call checks whether the wait has
 * really taken another event. If the first of the two ever stops doing so, each call will wait for a commit.
 */
export async function nextEvent(ctx: ObjectEvents): Promise<void> {
  if (await blockEndsLater(ctx)) return;
  if (await endsLater(ctx.storage.sync())) return;
  await new Promise((resolve) => platformTimeout(resolve, 0));
}

/** Waits for an empty `blockConcurrencyWhile`. Returns whether that has taken another event, as it does in workerd (2026-12). */
export function blockEndsLater(ctx: ObjectEvents, microtasks?: number): Promise<boolean> {
  return endsLater(
    ctx.blockConcurrencyWhile(() => Promise.resolve()),
    microtasks,
  );
}

async function endsLater(wait: Promise<unknown>, microtasks?: number): Promise<boolean> {
  const isLater = !(await settlesAtOnce(wait, microtasks));
  await wait;
  return isLater;
}

/**
 * Whether this is the context that the platform gives to a Worker, and never to a Durable Object. Only the calls of
 * Workers are bundled into shared requests to the leader. If the runtime renames the class, no caller counts as a
 * Worker, and each call needs a request of its own.
 */
export function isWorkerContext(context: unknown): boolean {
  return Object.prototype.toString.call(context) === "[object ExecutionContext]";
}

const lengthSymbol = Object.getOwnPropertySymbols(ReadableStream.prototype).find((one) => one.description === "length");

/**
 * Whether the runtime exposes the length of a stream. workerd has it under a symbol, for `console.log`, but not when
 * all of its "autogates", the switches for upcoming changes, are on (2026-12). Without the length, a long response of a
 * wrapped or movable class arrives as a stream of unknown length.
 */
export const showsLengths = lengthSymbol !== undefined;

/** The length of a stream, or null if the runtime does not know it beforehand. Undefined unless the runtime `showsLengths`. */
export function knownLength(stream: ReadableStream): number | null | undefined {
  if (lengthSymbol === undefined) return undefined;
  const length: unknown = Reflect.get(stream, lengthSymbol);
  return typeof length === "bigint" ? Number(length) : null;
}

const runtime = globalThis as { readonly Cloudflare?: { readonly compatibilityFlags?: Record<string, boolean> } };

/** Whether the platform aborts the signal of a request whose client has left. Without the list of flags, it is true. */
export const abortsRequests = runtime.Cloudflare?.compatibilityFlags?.["enable_request_signal"] !== false;

/** False before the compatibility date 2026-02-24, and with `delete_all_preserves_alarm`. Without the list of flags, it is true. */
export const deleteAllDeletesAlarm = runtime.Cloudflare?.compatibilityFlags?.["delete_all_deletes_alarm"] !== false;

/**
 * Whether the platform copies the name and the fields of an error. It does from the compatibility date 2026-04-21 on, and with
 * `enhanced_error_serialization`. Without the list of flags, it is true.
 */
export const copiesErrorFields = runtime.Cloudflare?.compatibilityFlags?.["enhanced_error_serialization"] !== false;

/** Whether `close` of a WebSocket refuses a reason above 123 bytes, which depends on the compatibility date. Without the list of flags, it is true. */
export const limitsCloseReasons =
  runtime.Cloudflare?.compatibilityFlags?.["websocket_close_reason_byte_limit"] !== false;

/** An object, so that tests and simulators can replace its members. */
export const callContext = {
  /**
   * Whether code that awaits a promise continues in its own request when another request resolves the promise.
   * Cloudflare's vitest plugin turns that off, and so do compatibility dates before 2024-10-14. The calls of different
   * requests then can't be bundled.
   */
  resumesInOwnRequest: runtime.Cloudflare?.compatibilityFlags?.["handle_cross_request_promise_resolution"] !== false,

  /**
   * Returns a test whether later code runs in the same request or object as the present code. It uses a WebSocket,
   * whose state throws in any other (workerd, 2026-12). If that changes, all callers of an isolate search for a lost
   * leader one at a time.
   */
  remember(): () => boolean {
    const socket = "WebSocketPair" in globalThis ? new WebSocketPair()[0] : undefined;
    return () => {
      try {
        return socket === undefined || Number.isInteger(socket.readyState);
      } catch {
        return false;
      }
    };
  },
};

let isLastProber: (() => boolean) | undefined;

/** Whether `callContext` distinguishes this request from the last one that has asked. Null for the first request of an isolate. */
export function tellsCallersApart(): boolean | null {
  const isOther = isLastProber;
  isLastProber = callContext.remember();
  return isLastProber() && (isOther === undefined ? null : !isOther());
}
