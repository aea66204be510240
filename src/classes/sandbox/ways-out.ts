/**
 * Lists the ways by which code of a class reaches the outside, and what holds each one back until a majority has its
 * writes.
 *
 * A class runs on the leader before its writes are committed. If it could send a request or a message at once, the
 * receiver could learn of a write that is then lost. So `holdWaysOut` wraps the globals and prototypes by which data is
 * known to leave. Each row of the table has the owner, the names of its members, and their interceptor.
 *
 * The wrappers stay for the life of the isolate, and pass on the calls of all other code. The table is not complete:
 * docs/reference/classes.md names what it misses. Results and stored rows never depend on it.
 */

import { callHolder } from "../../support/platform/held-calls.ts";
import { holdPipe, holdSocket, holdWriter, noteOwnStream, noteTransform } from "./connections.ts";
import { holdBackRpc, presentOutput } from "./deferred-calls.ts";
import { endInSegment, fromPresentCode } from "./gated-calls.ts";
import { startTimer } from "./gated-timers.ts";
import { presentGates, whenReleased } from "./gates.ts";
import { holdFetch } from "./global-fetch.ts";
import { intercept, type Interceptor } from "../../node/sandbox/global-patch.ts";
import { checkLeftWork } from "./late-code.ts";
import { watchUserStubs } from "./user-stubs.ts";
import { holdPackageCall } from "./package-calls.ts";
import { wrapTimers } from "./run-timers.ts";
import { addListener, removeListener } from "./socket-listeners.ts";

type Way = readonly [owner: object | undefined, names: readonly string[], instead: Interceptor];

const holdCache: Interceptor = (real, args) => {
  const output = presentOutput();
  if (output === undefined) return real(...args);
  if (presentGates() === undefined) return whenReleased(output, () => real(...args));
  return Promise.resolve(fromPresentCode((given) => real(...given), args));
};

/** A constructor that connects can't wait for a commit. */
function refuse(name: string, advice: string): Interceptor {
  return (real, args) => {
    if (presentGates() === undefined) return real(...args);
    throw new TypeError(`new ${name}() can't be used in a replicated object. ${advice}`);
  };
}

function checked(wait: Interceptor): Interceptor {
  return (...call) => {
    checkLeftWork();
    return wait(...call);
  };
}

function commonWays(): Way[] {
  return [
    [globalThis, ["fetch"], holdFetch()],
    [globalThis, ["setInterval"], checked((real, args) => startTimer("setInterval", real, args))],
    [Reflect.get(globalThis, "scheduler") as object | undefined, ["wait"], checked(endInSegment)],
  ];
}

function waysOfWorkerd(): Way[] {
  const transforms = [TransformStream, TextEncoderStream, TextDecoderStream, CompressionStream, DecompressionStream]
    .map(({ prototype }) => prototype)
    .filter((prototype) => Object.hasOwn(prototype, "writable"));
  return [
    [Cache.prototype, ["match", "put", "delete"], holdCache],
    [globalThis, ["WebSocket"], refuse("WebSocket", 'Use fetch() with the header "Upgrade: websocket".')],
    [globalThis, ["EventSource"], refuse("EventSource", "Pass the body of a fetch() to EventSource.from().")],
    [WebSocket.prototype, ["accept"], holdSocket],
    [WebSocket.prototype, ["addEventListener"], addListener],
    [WebSocket.prototype, ["removeEventListener"], removeListener],
    [WritableStream.prototype, ["getWriter"], holdWriter],
    [ReadableStream.prototype, ["pipeTo"], holdPipe],
    [globalThis, ["WritableStream"], noteOwnStream],
    ...transforms.map((prototype): Way => [prototype, ["readable", "writable"], noteTransform]),
  ];
}

/**
 * Installs the wrappers. Call it when the library loads, because other modules store `fetch` in a variable when they
 * load. Call it again with the environment of each object, because not every Worker can import its environment.
 */
export function holdWaysOut(env: object, exports: object = {}): void {
  wrapTimers();
  watchUserStubs();
  Reflect.set(globalThis, callHolder, holdPackageCall);
  // The simulators run in Node.js.
  const ways = [
    ...commonWays(),
    ...("FixedLengthStream" in globalThis && "Cache" in globalThis ? waysOfWorkerd() : []),
  ];
  for (const [owner, names, instead] of ways) for (const name of names) intercept(owner, name, instead);
  for (const binding of [env, exports].flatMap((owner) => Object.values<object>({ ...owner }))) holdBackRpc(binding);
}
