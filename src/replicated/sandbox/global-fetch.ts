/** Stands between a class and the global `fetch`, whether that is the platform's, a tracer's or the mock of a test. */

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
/** Takes the signal of a released call past a replacement of `fetch`, in case that calls the platform's. */
const signals = asyncStorage<AbortSignal>();

/** Reports each `fetch` of the code that follows from `work`, if the package holds the ways out and has the async context. */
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
