/** Tests bursts of Lock and Campaign, in virtual time. */

import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { CallQueue, maxActiveCalls, maxSlotMs } from "../../../../src/tools/cli/grpc/call-queue.ts";
import { LeaderMonitor } from "../../../../src/tools/cli/grpc/leader-monitor.ts";
import { grpcMethods } from "../../../../src/tools/cli/grpc/methods.ts";
import { encodeMessage, type JsonMessage } from "../../../../src/tools/cli/grpc/transcode.ts";
import { Translator } from "../../../../src/tools/cli/grpc/translator.ts";
import type { Upstream } from "../../../../src/tools/cli/grpc/upstream.ts";
import { entryCheckMs, Waiters } from "../../../../src/tools/cli/grpc/waiters.ts";

let translator: Translator;
let sent: { readonly path: string; readonly request: JsonMessage; respond(json: JsonMessage): void }[];

beforeEach(() => {
  vi.useFakeTimers();
  sent = [];
  const post: Upstream["post"] = (path, request) =>
    new Promise((resolve) => {
      const respond = (json: JsonMessage): void =>
        resolve({ text: () => Promise.resolve(JSON.stringify(json)), lines: () => expect.unreachable() });
      sent.push({ path, request, respond });
    });
  const [upstream, queue, { signal }] = [{ post } as Upstream, new CallQueue(), new AbortController()];
  translator = new Translator(
    upstream,
    new LeaderMonitor(upstream, signal),
    new Waiters(upstream, queue, signal),
    queue,
  );
});
afterEach(() => void vi.useRealTimers());

/** Returns a function that cancels the calls. */
async function send(name: string, count: number): Promise<() => void> {
  const [, method] = [...grpcMethods].find(([path]) => path.endsWith(name))!;
  const calls = Array.from({ length: count }, () => new AbortController());
  for (const [index, { signal }] of calls.entries()) {
    const call = { method, signal, token: undefined, requiresLeader: false, clientUrls: [] };
    translator.unary(call, encodeMessage(method.request, { lease: String(index + 1) })).catch(() => {});
  }
  await vi.advanceTimersByTimeAsync(0);
  return () => {
    for (const call of calls) call.abort();
  };
}

describe.each(["/Lock", "/Campaign"])("a burst of %s", (name) => {
  test("reaches the store as fast as it responds", async () => {
    await send(name, 2 * maxActiveCalls);
    sent[0]!.respond({});
    await vi.advanceTimersByTimeAsync(0);
    expect(sent.length).toBe(maxActiveCalls + 1);
  });

  test("passes on the turns of waiters that the store has added, also to a later Unlock", async () => {
    await send(name, 2 * maxActiveCalls);
    await send("/Unlock", 1);
    const { path } = sent.splice(0)[0]!;
    await vi.advanceTimersByTimeAsync(entryCheckMs);
    const added = [btoa("/1"), btoa("/1a")];
    for (const read of sent.splice(0)) {
      read.respond(added.includes(read.request["key"] as string) ? { count: "1" } : {});
    }
    await vi.advanceTimersByTimeAsync(0);
    expect(sent.map((one) => one.path).sort()).toEqual([path, "v3/lock/unlock"]);
  });

  test("needs no reads while there are free turns", async () => {
    await send(name, maxActiveCalls - 1);
    await vi.advanceTimersByTimeAsync(10 * maxSlotMs);
    expect(sent.length).toBe(maxActiveCalls - 1);
  });

  test("that is canceled withdraws in turns, and only what it has sent", async () => {
    const cancel = await send(name, 3 * maxActiveCalls);
    await vi.advanceTimersByTimeAsync(maxSlotMs);
    sent = [];
    cancel();
    await vi.advanceTimersByTimeAsync(entryCheckMs);
    expect(sent.length).toBe(maxActiveCalls);
    await vi.advanceTimersByTimeAsync(10 * maxSlotMs);
    expect(sent.map(({ path }) => path)).toEqual(Array(2 * maxActiveCalls).fill("v3/kv/range"));
  });

  test("that is canceled asks less and less often for a waiter that is missing", async () => {
    (await send(name, 1))();
    for (let step = 0; step < 100; step++) {
      await vi.advanceTimersByTimeAsync(100);
      sent.at(-1)!.respond({});
    }
    expect(sent.length).toBeLessThan(10);
  });

  describe("that is canceled and repeated while all turns are taken", () => {
    /** Returns a function that cancels the repetition. */
    async function repeat(queuedPuts = 0): Promise<() => void> {
      const cancel = await send(name, 1);
      await vi.advanceTimersByTimeAsync(maxSlotMs);
      await send("/Put", maxActiveCalls);
      cancel();
      await vi.advanceTimersByTimeAsync(0);
      await send("/Put", queuedPuts);
      return await send(name, 1);
    }

    test("keeps its places", async () => {
      await repeat();
      const [first, put] = sent.splice(0);
      put!.respond({});
      await vi.advanceTimersByTimeAsync(0);
      expect(sent.map(({ path }) => path)).toEqual([first!.path]);
    });

    test("withdraws if the repetition is canceled before its turn", async () => {
      const cancel = await repeat(1);
      // The first withdrawal yields to the repetition, and the Put takes its turn.
      sent[1]!.respond({});
      await vi.advanceTimersByTimeAsync(0);
      cancel();
      sent = [];
      await vi.advanceTimersByTimeAsync(maxSlotMs);
      expect(sent.map(({ path }) => path)).toEqual(["v3/kv/range"]);
    });
  });
});
