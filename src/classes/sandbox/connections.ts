/**
 * Holds back what a class sends over a connection of its own: a TCP socket, or a WebSocket that it has accepted.
 *
 * Nothing may leave a replicated class before its earlier writes are committed. A connection outlasts the call that
 * opened it, so each write to it has to wait at the output gate by itself. `ways-out.ts` installs these interceptors on
 * the platform's prototypes, for the whole isolate. They pass on the calls of all other code unchanged.
 *
 * An instance of a class from `replicate()` that may wait has lasting gates (`presentGates`). Any other replicated
 * method has an output gate only while it runs (`presentOutput`).
 */

import { asOfNow } from "./binding-values.ts";
import { gatedUpload, transformed } from "./channels.ts";
import { presentOutput } from "./deferred-calls.ts";
import { arrive, type OutputGate, presentGates, whenReleased } from "./gates.ts";
import { intercept, type Interceptor } from "../../node/sandbox/global-patch.ts";
import { outsideRuns } from "./late-code.ts";
import { tieToInstance } from "./socket-listeners.ts";

/**
 * The streams that are known not to be connections. We can't wrap `connect` of `cloudflare:sockets`, and nothing
 * distinguishes its streams. So every other writable stream counts as a connection.
 */
const localStreams = new WeakSet<object>();
const writers = new WeakMap<WritableStream, WritableStreamDefaultWriter>();
const lastWrites = new WeakMap<WritableStream, Promise<void>>();

export const noteOwnStream: Interceptor = (real, args) => {
  const stream = real(...args) as object;
  localStreams.add(stream);
  return stream;
};

/**
 * Intercepts the getters of a transform stream's two sides. An upload is usually gated by replacing its readable side,
 * but that would lose the length of a `FixedLengthStream`. So for code with gates, the writable side of such a stream
 * counts as a connection, and the writes to it wait instead.
 */
export const noteTransform: Interceptor = (real, _, pair: TransformStream) => {
  const side = real() as object;
  const hasLength = pair instanceof FixedLengthStream;
  if (!hasLength) transformed.add(side);
  if (!hasLength || presentGates() === undefined) localStreams.add(side);
  return side;
};

function isConnection(stream: unknown): boolean {
  return stream instanceof WritableStream && stream.constructor === WritableStream && !localStreams.has(stream);
}

/**
 * Intercepts `getWriter`, so that `write` and `close` wait at the output gate. Code often releases its lock right after
 * a write. So a gated write uses the writer that has the lock by then, or takes the lock for a moment.
 */
export const holdWriter: Interceptor = (real, args, stream: WritableStream) => {
  const output = isConnection(stream) && !stream.locked ? presentOutput() : undefined;
  if (output === undefined) return real(...args);
  const gates = presentGates();
  // `node:net` writes when its socket has opened. A method without gates has ended by then, but may not be committed.
  if (gates === undefined) void follow(stream, output);
  const writer = real(...args) as WritableStreamDefaultWriter;
  for (const name of ["write", "close"] as const) {
    intercept(writer, name, (_, given) => {
      const [chunk] = asOfNow(given);
      const sent = follow(stream, gates ?? presentOutput()).then(() => {
        const locked = stream.locked ? writers.get(stream) : undefined;
        const through = locked ?? (real() as WritableStreamDefaultWriter);
        const done = Reflect.apply(WritableStreamDefaultWriter.prototype[name], through, [chunk]) as Promise<void>;
        if (locked === undefined) through.releaseLock();
        return done;
      });
      return gates === undefined ? sent : arrive(gates, sent);
    });
  }
  writers.set(stream, writer);
  return writer;
};

/** Resolves when the gate has opened, and after all earlier writes to this stream. */
function follow(stream: WritableStream, gate: OutputGate | undefined): Promise<void> {
  const next = Promise.all([lastWrites.get(stream), gate && whenReleased(gate, () => undefined)]).then(() => undefined);
  next.catch(() => undefined);
  lastWrites.set(stream, next);
  return next;
}

export const holdPipe: Interceptor = (real, args, source: ReadableStream) => {
  const gates = isConnection(args[0]) ? presentGates() : undefined;
  if (gates === undefined) return real(...args);
  const gated = gatedUpload(gates, source);
  return arrive(
    gates,
    whenReleased(gates, () => gated.pipeTo(...(args as [WritableStream]))),
  );
};

export const holdSocket: Interceptor = (real, args, socket: WebSocket) => {
  const [output, gates] = [presentOutput(), presentGates()];
  outsideRuns(() => real(...args));
  if (gates !== undefined) tieToInstance(gates, socket);
  if (output === undefined || Object.hasOwn(socket, "send")) return;
  const stateOf = (): number => Reflect.get(WebSocket.prototype, "readyState", socket);
  let isClosing = false;
  const holding =
    (name: string): Interceptor =>
    (send, given) => {
      const gate = presentOutput();
      if (gate === undefined || stateOf() === WebSocket.CLOSED) return send(...given);
      if (isClosing && name === "send") throw new TypeError("Can't call WebSocket send() after close().");
      isClosing ||= name === "close";
      const gated = asOfNow(given);
      const make = (): void => void (stateOf() !== WebSocket.CLOSED && send(...gated));
      return gate.hold({ make, refuse: () => void (isClosing &&= name === "send") });
    };
  for (const name of ["send", "close"]) intercept(socket, name, holding(name));
  const get = (): number => Math.max(stateOf(), isClosing ? WebSocket.CLOSING : 0);
  Reflect.defineProperty(socket, "readyState", { get, configurable: true });
};
