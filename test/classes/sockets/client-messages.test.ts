/** Tests the order in which the messages of a client become calls. */

import { expect, onTestFinished, test, vi } from "vitest";
import { encodeResult, type WriteCall } from "../../../src/classes/codec/call-codec.ts";
import { ClientCalls } from "../../../src/classes/sockets/client-messages.ts";
import { type Live, Viewer } from "../../../src/classes/sockets/live.ts";
import { useBudget } from "../../harness/use-budget.ts";

const request = { id: "a", key: "k", data: "null", topics: [], shown: null, state: null, after: null };

test("what a client has sent behind a message that failed is not called before it", async () => {
  const called: unknown[] = [];
  const calls = new ClientCalls({
    callAll: (made: readonly WriteCall[]) => {
      called.push(...made.map(({ args }) => args[1]));
      return Promise.resolve(made.map(() => false));
    },
  });
  const ended: Viewer[] = [];
  const live = { await: () => {}, end: (one: Viewer) => ended.push(one) } as unknown as Live;
  const viewer = new Viewer(request, { pendingBytes: 0, write: () => {}, end: () => {} });
  const send = (id: number): Promise<void> => calls.receive(live, viewer, JSON.stringify({ id, message: `m${id}` }));
  await Promise.all([send(1), send(2)]);
  // The client does not know yet that its connection has ended.
  await send(3);
  expect([called, ended]).toEqual([["m1"], [viewer]]);
});

test("a client whose answers a snapshot has taken sends its messages again, in their order", async () => {
  const { promise, resolve } = Promise.withResolvers<boolean[]>();
  const calls = new ClientCalls({ callAll: () => promise });
  const ended: string[] = [];
  const [before, after] = ["before", "after"].map((name) => {
    const live = { await: () => {}, end: () => ended.push(name) } as unknown as Live;
    const viewer = new Viewer(request, { pendingBytes: 0, write: () => {}, end: () => {} });
    return (id: number): Promise<void> => calls.receive(live, viewer, JSON.stringify({ id, message: id }));
  });
  const first = before?.(1);
  await after?.(2);
  expect(ended).toEqual(["after"]);
  resolve([true]);
  await first;
  expect(ended).toEqual(["after"]);
});

test("the messages of many clients share few calls, and one that fails ends its own client only", async () => {
  const sizes: number[] = [];
  const { promise: answered, resolve } = Promise.withResolvers<void>();
  const calls = new ClientCalls({
    callAll: async (made) => {
      sizes.push(made.length);
      await answered;
      return made.map(({ args }) => args[1] !== "k5");
    },
  });
  const ended: string[] = [];
  let awaited = 0;
  const live = {
    await: () => void ((awaited += 1) === 10 && queueMicrotask(resolve)),
    end: (one: Viewer) => ended.push(one.request.key),
  } as unknown as Live;
  const send = (key: string): Promise<void> => {
    const viewer = new Viewer({ ...request, key }, { pendingBytes: 0, write: () => {}, end: () => {} });
    return calls.receive(live, viewer, JSON.stringify({ id: 1, message: key }));
  };
  await Promise.all(Array.from({ length: 10 }, (_, at) => send(`k${at}`)));
  expect([sizes, ended]).toEqual([[1, 1, 8], ["k5"]]);
});

test("a client whose messages find no memory is disconnected behind the earlier ones, and others go on", async () => {
  const budget = useBudget(1_000_000);
  const called: string[] = [];
  const calls = new ClientCalls({
    callAll: (made) => {
      called.push(...made.map(({ args }) => String(args[1]).trim()));
      return Promise.resolve(made.map(() => true));
    },
  });
  const live = { await: () => {}, end: (one: Viewer) => called.push(`end ${one.request.key}`) } as unknown as Live;
  const [fast, other] = ["fast", "other"].map((key) => {
    const viewer = new Viewer({ ...request, key }, { pendingBytes: 0, write: () => {}, end: () => {} });
    return (id: number) => calls.receive(live, viewer, JSON.stringify({ id, message: `${key} ${id}`.padEnd(60_000) }));
  });
  await Promise.all([...Array.from({ length: 20 }, (_, id) => fast?.(id)), other?.(0)].map(async (done) => await done));
  expect(called.filter((name) => name !== "other 0")).toEqual(["fast 0", "fast 1", "fast 2", "end fast"]);
  expect([called.includes("other 0"), budget.usedBytes("arguments")]).toEqual([true, 0]);
});

test("of a crowd with one long message each, those are disconnected whose messages find no memory", async () => {
  const budget = useBudget(1_000_000);
  const calls = new ClientCalls({ callAll: (made) => Promise.resolve(made.map(() => true)) });
  const ended: string[] = [];
  const live = { await: () => {}, end: (one: Viewer) => ended.push(one.request.key) } as unknown as Live;
  const sent = ["a", "b", "c", "d", "e", "f", "short"].map((key) => {
    const viewer = new Viewer({ ...request, key }, { pendingBytes: 0, write: () => {}, end: () => {} });
    return calls.receive(live, viewer, JSON.stringify({ id: 1, message: key.padEnd(key === "short" ? 0 : 60_000) }));
  });
  await Promise.all(sent);
  expect([ended, budget.usedBytes("arguments")]).toEqual([["e", "f"], 0]);
});

test("a waiting call keeps no parsed message", async () => {
  const called: WriteCall[] = [];
  const calls = new ClientCalls({ callAll: (made) => Promise.resolve(made.map((call) => called.push(call) > 0)) });
  const viewer = new Viewer(request, { pendingBytes: 0, write: () => {}, end: () => {} });
  await calls.receive({ await: () => {} } as unknown as Live, viewer, JSON.stringify({ id: 1, message: [{}] }));
  expect(called[0]?.args[1]).toEqual([{}]);
  expect(called[0]?.args[1]).not.toBe(called[0]?.args[1]);
});

test("the short messages of a crowd are accepted only as far as they find memory", async () => {
  useBudget(1_000_000);
  let called = 0;
  const calls = new ClientCalls({ callAll: (made) => Promise.resolve(made.map(() => (called += 1) > 0)) });
  const live = { await: () => {}, end: () => {} } as unknown as Live;
  const sent = Array.from({ length: 200 }, (_, at) => {
    const viewer = new Viewer({ ...request, key: `${at}` }, { pendingBytes: 0, write: () => {}, end: () => {} });
    return [1, 2, 3, 4, 5].map((id) => calls.receive(live, viewer, JSON.stringify({ id })));
  });
  await Promise.all(sent.flat());
  expect(called).toBeGreaterThan(200);
  expect(called).toBeLessThan(300);
});

test("a client that sends too many again is refused after the others have run, except those with a result", async () => {
  const events: unknown[] = [];
  const calls = new ClientCalls({
    callAll: (made) => {
      events.push(...made.map(({ args }) => args[1]));
      return Promise.resolve(made.map(() => true));
    },
  });
  let known = 150;
  const result = encodeResult({ kind: "returned", value: null }, "");
  const live = {
    await: (...[, , answer]: Parameters<Live["await"]>) => (known -= 1) >= 0 && answer(result),
    refuse: (_: Viewer, reason: string) => events.push(reason),
  } as unknown as Live;
  const viewer = new Viewer(request, { pendingBytes: 0, write: () => {}, end: () => {} });
  const ids = Array.from({ length: 1500 }, (_, id) => id);
  await Promise.all(ids.map((id) => calls.receive(live, viewer, JSON.stringify({ id, message: id }))));
  expect(events).toEqual([...ids.slice(150, 1001), "More than 1000 messages are waiting for a response."]);
});

test("a message that has waited for minutes is not called", async () => {
  vi.useFakeTimers({ toFake: ["Date"] });
  onTestFinished(() => void vi.useRealTimers());
  const events: unknown[] = [];
  const calls = new ClientCalls({
    callAll: (made) => {
      events.push(...made.map(({ args }) => args[1]));
      vi.setSystemTime(Date.now() + 300_000);
      return Promise.resolve(made.map(() => true));
    },
  });
  const live = { await: () => {}, end: () => events.push("end") } as unknown as Live;
  const viewer = new Viewer(request, { pendingBytes: 0, write: () => {}, end: () => {} });
  await Promise.all([1, 2].map((id) => calls.receive(live, viewer, JSON.stringify({ id, message: id }))));
  expect(events).toEqual([1, "end"]);
});

function connection() {
  const called: unknown[] = [];
  const calls = new ClientCalls({ callAll: async (made) => made.map(({ args }) => called.push(args[1]) > 0) });
  const live = { await: vi.fn<() => void>(), end: () => called.push("end") };
  const viewer = new Viewer(request, { pendingBytes: 0, write: () => {}, end: () => {} });
  const send = (id: number, after?: number) =>
    calls.receive(live as unknown as Live, viewer, JSON.stringify({ id, after, message: id }));
  return { called, live, send };
}

test("no message passes one for which the platform has refused a read", async () => {
  const { called, live, send } = connection();
  live.await.mockImplementationOnce(() => {
    throw new Error("quota");
  });
  await expect(send(1)).rejects.toThrow("quota");
  await send(2);
  expect(called).toEqual(["end"]);
});

test("no message passes one that has never arrived", async () => {
  const [first, later] = [connection(), connection()];
  await Promise.all([first.send(2, 1), later.send(1), later.send(3, 1), later.send(5, 4), later.send(6, 5)]);
  expect([first.called, later.called]).toEqual([["end"], [1, 3, "end"]]);
});
