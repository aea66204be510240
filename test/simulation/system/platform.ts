/** Replaces the globals that depend on time and randomness for the duration of a run. */

import { createHash, pbkdf2Sync } from "node:crypto";
import { gunzipSync, gzipSync } from "node:zlib";
import { jsonBody } from "../../../src/store/http/respond.ts";
import { concatenate } from "../../../src/support/bytes/records.ts";
import { allSeries } from "../../../src/client/transport/numbered-keys.ts";
import { callContext } from "../../../src/support/platform/observed.ts";
import { ObjectTimers } from "../../../src/node/base/timers.ts";
import { isolate, MemoryBudget } from "../../../src/support/memory/memory.ts";
import { currentRequest } from "../fuzz/durable-object.ts";
import type { Random } from "../core/random.ts";
import { Breach } from "./breach.ts";
import type { Runtime } from "./exchange.ts";
import { VirtualHeaders, VirtualRequest, VirtualResponse } from "./http.ts";
import { VirtualSocketPair } from "./socket.ts";
import type { Timeline } from "./timeline.ts";

type Undo = () => void;

// The module draws a random text on first use. In a run, this would shift all later draws of the first run in a process.
jsonBody({});

/** The logs of the nodes become part of the trace. */
export function installPlatform(
  timeline: Timeline,
  random: Random,
  { note }: Pick<Runtime, "note">,
  mayDiffer = false,
): Undo {
  // A series from an earlier run would save this one a random draw.
  allSeries.clear();
  const undo: Undo[] = [];
  const replace = (target: object, name: string, value: unknown): void => {
    const before = Object.getOwnPropertyDescriptor(target, name);
    Object.defineProperty(target, name, { value, configurable: true, writable: true });
    undo.push(() => {
      if (before === undefined) Reflect.deleteProperty(target, name);
      else Object.defineProperty(target, name, before);
    });
  };
  const stop = (id: unknown): void => {
    if (typeof id === "number") timeline.stopTimer(id);
  };
  replace(globalThis, "setTimeout", (run: () => void, delayMs = 0) => timeline.startTimer(delayMs, run));
  replace(globalThis, "setInterval", (run: () => void, everyMs = 1) => timeline.startTimer(everyMs, run, everyMs));
  replace(globalThis, "clearTimeout", stop);
  replace(globalThis, "clearInterval", stop);
  replace(console, "log", (line: unknown) => {
    note(timeline.current.name, String(line));
    // No fault of a run changes a node's tables, so any finding is a false alarm or a real difference.
    if (!mayDiffer && String(line).includes('"event":"divergence"')) {
      timeline.caught(new Breach("a node stays whole", String(line)));
    }
  });
  // Each Worker and each instance of an object has an isolate of its own.
  const budgets = new WeakMap<object, MemoryBudget>();
  replace(isolate, "memory", () => {
    const budget = budgets.get(timeline.current) ?? new MemoryBudget();
    budgets.set(timeline.current, budget);
    return budget;
  });
  replace(currentRequest, "waitUntil", (work: Promise<unknown>) => timeline.request.getStore()?.waitUntil(work));
  replace(Date, "now", () => timeline.clockMs());
  replace(performance, "now", () => timeline.nowMs);
  replace(Math, "random", () => random.next());
  replace(AbortSignal, "timeout", (delayMs: number) => timeoutSignal(timeline, delayMs));
  replace(crypto, "randomUUID", () => drawUuid(random));
  replace(crypto, "getRandomValues", (array: Uint32Array) => array.map(() => random.below(0x1_0000_0000)));
  // The real one uses another thread, and so needs real time.
  replace(crypto, "subtle", {
    digest: (_: string, bytes: Uint8Array) => Promise.resolve(sha256(bytes)),
    importKey: (_: string, bytes: Uint8Array) => Promise.resolve(bytes),
    deriveBits: (rule: { salt: Uint8Array }, key: Uint8Array, bits: number) =>
      Promise.resolve(derive(rule.salt, key, bits)),
  });
  // So do these.
  replace(globalThis, "CompressionStream", streamOf(gzipSync));
  replace(globalThis, "DecompressionStream", streamOf(gunzipSync));
  replace(
    ObjectTimers.prototype,
    "nextEvent",
    () => new Promise<void>((end) => timeline.after(0, timeline.current, end)),
  );
  replace(globalThis, "Headers", VirtualHeaders);
  replace(globalThis, "Request", VirtualRequest);
  replace(globalThis, "Response", VirtualResponse);
  // A world with the isolates of an application replaces this one.
  replace(globalThis, "WebSocket", globalThis.WebSocket);
  replace(globalThis, "WebSocketPair", VirtualSocketPair);
  replace(globalThis, "WebSocketRequestResponsePair", Object);
  // Node.js has no such class. A `TransformStream` behaves the same here, because nothing waits for the output gate.
  replace(globalThis, "IdentityTransformStream", TransformStream);
  replace(callContext, "remember", () => {
    const present = (): unknown =>
      timeline.current.network?.invocation ?? timeline.request.getStore() ?? timeline.current;
    const caller = present();
    return () => present() === caller;
  });
  // Stack traces are slow, and a run has thousands of errors.
  replace(Error, "stackTraceLimit", 0);
  undo.push(catchRejections((error) => timeline.caught(error)));
  return () => {
    for (const one of undo.toReversed()) one();
  };
}

/** Reports unhandled rejections to the run only. */
function catchRejections(caught: (error: unknown) => void): Undo {
  const name = "unhandledRejection";
  const before = process.listeners(name);
  process.removeAllListeners(name).on(name, caught);
  return () => {
    process.removeAllListeners(name);
    for (const listener of before) process.on(name, listener);
  };
}

function timeoutSignal(timeline: Timeline, delayMs: number): AbortSignal {
  const controller = new AbortController();
  timeline.startTimer(delayMs, () => {
    controller.abort(new DOMException("The operation was aborted due to timeout", "TimeoutError"));
  });
  return controller.signal;
}

function streamOf(convert: (whole: Uint8Array) => Uint8Array): new () => TransformStream<Uint8Array, Uint8Array> {
  return class extends TransformStream<Uint8Array, Uint8Array> {
    constructor() {
      const chunks: Uint8Array[] = [];
      super({
        transform: (chunk) => void chunks.push(chunk.slice()),
        flush: (output) => output.enqueue(new Uint8Array(convert(concatenate(chunks)))),
      });
    }
  };
}

function sha256(bytes: Uint8Array): ArrayBuffer {
  return new Uint8Array(createHash("sha256").update(bytes).digest()).buffer;
}

/** More than one round would only take time. */
function derive(salt: Uint8Array, key: Uint8Array, bits: number): ArrayBuffer {
  return new Uint8Array(pbkdf2Sync(key, salt, 1, bits / 8, "sha512")).buffer;
}

function drawUuid(random: Random): string {
  const digits = Array.from({ length: 4 }, () => random.below(0x1_0000_0000).toString(16).padStart(8, "0")).join("");
  return [digits.slice(0, 8), digits.slice(8, 12), digits.slice(12, 16), digits.slice(16, 20), digits.slice(20)].join(
    "-",
  );
}
