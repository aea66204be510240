/**
 * Stands between a class and the global `fetch`, whether that is the platform's, a tracer's or the mock of a test.
 *
 * A request of a replicated class must not leave before the class's earlier writes are committed. So `ways-out.ts`
 * wraps the global `fetch` with `holdFetch`, for the whole isolate. A call from such a class waits at its "output
 * gate", and a call from any other code passes. A `movable` object also uses the wrapper, to learn which requests are
 * still open before it moves.
 */

import { asOfNow } from "./binding-values.ts";
import { gatedRequest, gatedUpload } from "./channels.ts";
import { presentOutput } from "./deferred-calls.ts";
import { gatedFetch, signalOf } from "./gated-calls.ts";
import { type Gates, presentGates, whenReleased } from "./gates.ts";
import type { Interceptor } from "./global-patch.ts";
import { asyncStorage } from "./late-code.ts";

type Send = (...args: unknown[]) => unknown;

/** Is called when a `fetch` begins, and returns what to call when its response does. */
type Watcher = () => () => void;

const watchers = asyncStorage<Watcher>();
/**
 * The signal that aborts a request if its instance is dropped. A tracer or a mock gets the class's arguments unchanged,
 * so the signal travels in the async context, in case that replacement calls the platform's `fetch`.
 */
const signals = asyncStorage<AbortSignal>();

/**
 * Reports each `fetch` of the code that follows from `work`. That needs Node.js compatibility, and `holdWaysOut` must
 * have wrapped `fetch`.
 */
export function watchingFetches<Result>(watcher: Watcher, work: () => Result): Result {
  return watchers === undefined ? work() : watchers.run(watcher, work);
}

/** Returns the interceptor for the present `fetch`. The global object inherits the platform's, so any own one is a replacement. */
export function holdFetch(): Interceptor {
  const isReplaced = Object.hasOwn(globalThis, "fetch");
  return (real, args) => {
    // A method without gates is refused the global `fetch`. It gets here through one that a module has kept.
    const [output, gates] = [presentOutput(), presentGates()];
    const send = async (): Promise<unknown> => {
      const gated = asGiven(isReplaced ? args : [requestOf(args)], gates);
      if (gates === undefined) return await whenReleased(output as Gates, () => real(...gated));
      return await gatedFetch(gates, signalOf(gated), (signal) => sendWith(signal, real, gated, isReplaced));
    };
    if (output !== undefined) return send();
    const signal = isReplaced ? undefined : signals?.getStore();
    return signal === undefined ? watched(() => real(...args)) : sendBeside(signal, real, args);
  };
}

/** Copies the arguments, because the class can change them before the call leaves. A streamed body passes the output gate. */
function asGiven(args: readonly unknown[], gates: Gates | undefined): readonly unknown[] {
  return asOfNow(args).map((one) => {
    if (one instanceof Request) return gates === undefined ? new Request(one) : gatedRequest(gates, new Request(one));
    const { body } = Object(one) as RequestInit;
    if (gates === undefined || !(body instanceof ReadableStream)) return one;
    return { ...(one as RequestInit), body: gatedUpload(gates, body) };
  });
}

function requestOf(args: readonly unknown[]): Request {
  return new Request(...(args as [RequestInfo, RequestInit]));
}

function sendWith(signal: AbortSignal, real: Send, args: readonly unknown[], isReplaced: boolean): unknown {
  if (!isReplaced) return real(new Request(args[0] as Request, { signal }));
  return signals === undefined ? real(...args) : signals.run(signal, () => real(...args));
}

/** A replacement can have added a signal of its own. */
async function sendBeside(signal: AbortSignal, real: Send, args: readonly unknown[]): Promise<unknown> {
  const request = requestOf(args);
  return await real(new Request(request, { signal: AbortSignal.any([request.signal, signal]) }));
}

function watched(send: () => unknown): unknown {
  const watcher = watchers?.getStore();
  return watcher === undefined ? send() : Promise.resolve(send()).finally(watcher());
}
