/**
 * Stands between a class and the global `fetch`, whether that is the platform's, a tracer's or the mock of a test.
 *
 * A request of a replicated class must not leave before the class's earlier writes are committed. So `ways-out.ts`
 * wraps the global `fetch` with `holdFetch`, for the whole isolate. A call from such a class waits at its output gate,
 * and a call from any other code passes. A class from `replicate()` that may wait also has an input gate, through which
 * the response returns. `gates` stands for that pair.
 *
 * An ordinary Durable Object that is `movable` uses the wrapper too, to learn which requests are open before it moves.
 */

import { asOfNow } from "./binding-values.ts";
import { gatedRequest, gatedUpload } from "./channels.ts";
import { heldResult, presentOutput } from "./deferred-calls.ts";
import { gatedFetch, signalOf } from "./gated-calls.ts";
import { type Gates, presentGates, whenReleased } from "./gates.ts";
import type { Interceptor } from "../../node/sandbox/global-patch.ts";
import { asyncStorage } from "./late-code.ts";

type Send = (...args: unknown[]) => unknown;

/**
 * Is called when a `fetch` starts. The function that it returns is called when the response's headers have arrived, or
 * the request has failed.
 */
type Watcher = () => () => void;

const watchers = asyncStorage<Watcher>();
/**
 * When a node discards the instance of a class, as after losing its leadership, a signal aborts that instance's open
 * requests. We can't add the signal to the arguments of a tracer or a mock, which must get those of the class. So it
 * travels in the async context. If that replacement calls the platform's `fetch`, our wrapper there adds it.
 */
const signals = asyncStorage<AbortSignal>();

/**
 * Reports each `fetch` of the code that follows from `work`. That needs Node.js compatibility, and `holdWaysOut` must
 * have wrapped `fetch`.
 */
export function watchingFetches<Result>(watcher: Watcher, work: () => Result): Result {
  return watchers === undefined ? work() : watchers.run(watcher, work);
}

/**
 * Returns the interceptor for the function that is the global `fetch` at this moment. The global object inherits the
 * platform's `fetch`, so an own property of that name is a replacement, such as a tracer.
 */
export function holdFetch(): Interceptor {
  const isReplaced = Object.hasOwn(globalThis, "fetch");
  return (real, args) => {
    // `output` is defined for the code of any replicated class, and `gates` only if that class may wait. While a method
    // that may not wait runs, the global `fetch` is replaced by a function that throws. But a module can have stored
    // this wrapper in a variable before. Such a call arrives here, and leaves after the commit.
    const [output, gates] = [presentOutput(), presentGates()];
    const send = async (): Promise<unknown> => {
      const gated = asGiven(isReplaced ? args : [requestOf(args)], gates);
      if (gates === undefined) return await whenReleased(output as Gates, () => real(...gated));
      return await gatedFetch(gates, signalOf(gated), (signal) => sendWith(signal, real, gated, isReplaced));
    };
    if (output !== undefined) return heldResult(send());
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

/**
 * Calls the platform's `fetch` for a tracer or a mock. The request aborts on our signal, and also on any signal that
 * the tracer or the mock has given it.
 */
async function sendBeside(signal: AbortSignal, real: Send, args: readonly unknown[]): Promise<unknown> {
  const request = requestOf(args);
  return await real(new Request(request, { signal: AbortSignal.any([request.signal, signal]) }));
}

function watched(send: () => unknown): unknown {
  const watcher = watchers?.getStore();
  return watcher === undefined ? send() : Promise.resolve(send()).finally(watcher());
}
