/** Tests how an object shares its six calls. */

import * as fc from "fast-check";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { type BudgetedCall, CallBudget } from "../../../src/node/transport/call-budget.ts";
import { internalHeader } from "../../../src/node/protocol/calls.ts";

const stallMs = 1000;

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

class Caller {
  readonly budget = new CallBudget();
  readonly peers: readonly string[];
  running: BudgetedCall[] = [];

  constructor(peers: number) {
    this.peers = Array.from({ length: peers }, (_, at) => `p${at}`);
    this.budget.configure(this.peers, stallMs);
  }

  get callees(): string[] {
    return this.running.map(({ callee }) => callee);
  }

  call(callee: string): BudgetedCall {
    const call: BudgetedCall = {
      callee,
      start: () => void this.running.push(call),
      ...(this.peers.includes(callee) && { abort: () => this.end(call, "silent") }),
    };
    this.budget.add(call);
    return call;
  }

  end(call: BudgetedCall, how: "answered" | "silent"): void {
    this.running = this.running.filter((other) => other !== call);
    this.budget.end(call, how);
  }
}

test("with up to four peers, one that responds never waits for its first call, and six calls are never exceeded", async () => {
  const action = fc.record({ kind: fc.constantFrom("peer", "peer", "other", "answered", "silent"), which: fc.nat(11) });
  await fc.assert(
    fc.property(
      fc.integer({ min: 1, max: 4 }),
      fc.array(action, { maxLength: 60, size: "max" }),
      async (peers, actions) => {
        const caller = new Caller(peers);
        const suspects = new Set<string>();
        for (const { kind, which } of actions) {
          const running = caller.running[which % caller.running.length];
          if (kind === "other") caller.call("effect");
          else if (kind === "peer") {
            const peer = `p${which % peers}`;
            caller.call(peer);
            if (suspects.size === 0 && !caller.callees.includes(peer)) throw new Error(`${peer} waits`);
          } else if (running !== undefined) {
            if (kind === "silent") suspects.add(running.callee);
            caller.end(running, kind);
          }
          await Promise.resolve();
          expect(caller.running.length).toBeLessThanOrEqual(6);
        }
      },
    ),
  );
});

test("calls to a leader that begins to hang leave room for the votes of peers that were silent earlier", () => {
  const caller = new Caller(4);
  for (const peer of ["p0", "p1"]) caller.end(caller.call(peer), "silent");
  for (let count = 0; count < 5; count += 1) caller.call("p2");
  for (const peer of caller.peers) caller.call(peer);
  expect(new Set(caller.callees)).toEqual(new Set(caller.peers));
});

test("silent peers hold two calls together, and take turns", () => {
  const caller = new Caller(6);
  const silent = ["p0", "p1", "p2"];
  for (const peer of silent) caller.end(caller.call(peer), "silent");
  const [first] = [...silent, ...silent, "p3", "p4", "p5"].map((peer) => caller.call(peer));
  expect(caller.callees).toEqual(["p0", "p1", "p3", "p4", "p5"]);
  caller.end(first!, "silent");
  expect(caller.callees).toEqual(["p1", "p3", "p4", "p5", "p2"]);
});

test("peers that have just begun to hang give way to one that waits", () => {
  const caller = new Caller(8);
  for (const peer of caller.peers) caller.call(peer);
  vi.advanceTimersByTime(stallMs - 1);
  expect(caller.callees).toEqual(["p0", "p1", "p2", "p3", "p4", "p5"]);
  vi.advanceTimersByTime(1);
  expect(caller.callees).toEqual(["p4", "p5", "p6", "p7"]);
  expect(vi.getTimerCount()).toBe(0);
});

test("an overdue call gives its place to the next one, which gets its whole time", () => {
  const caller = new Caller(4);
  const [lost] = ["p0", "p1", "p1", "p2", "p2", "p3"].map((peer) => caller.call(peer));
  vi.advanceTimersByTime(stallMs - 1);
  expect(caller.budget.claimCapacityFor("p0")).toBe(false);
  vi.advanceTimersByTime(1);
  expect(caller.budget.claimCapacityFor("p0")).toBe(true);
  const next = caller.call("p0");
  expect(caller.running).not.toContain(lost);
  vi.advanceTimersByTime(9999);
  expect(caller.budget.claimCapacityFor("p0")).toBe(false);
  expect(caller.running).toContain(next);
});

test("a peer that has answered a later call is not silent when a lost one times out", () => {
  const caller = new Caller(6);
  for (const peer of ["p0", "p1", "p3"]) caller.end(caller.call(peer), "silent");
  const [, , lost, later] = ["p0", "p1", "p2", "p2"].map((peer) => caller.call(peer));
  caller.end(later!, "answered");
  caller.end(lost!, "silent");
  for (const peer of ["p3", "p4", "p5", "p2"]) caller.call(peer);
  expect(caller.callees).toContain("p2");
});

test("a peer that has answered a later call keeps a slot beside its lost ones", () => {
  const caller = new Caller(2);
  const [, , later] = ["p0", "p0", "p0", "p1", "p1", "p1", "p1"].map((peer) => caller.call(peer));
  caller.end(later!, "answered");
  const next = caller.call("p0");
  expect(caller.running).toContain(next);
});

test("a silent peer that is needed gets a new call, which gets its whole time", () => {
  const caller = new Caller(2);
  caller.end(caller.call("p0"), "silent");
  for (const peer of ["p0", "p1", "p1", "p1", "p1", "p1", "p1"]) caller.call(peer);
  expect(caller.budget.reclaimCapacityFor("p0")).toBe(false);
  vi.advanceTimersByTime(stallMs);
  expect(caller.budget.reclaimCapacityFor("p0")).toBe(true);
  const next = caller.call("p0");
  vi.advanceTimersByTime(9999);
  expect([caller.budget.claimCapacityFor("p0"), caller.budget.reclaimCapacityFor("p0")]).toEqual([false, false]);
  expect(caller.running).toContain(next);
});

test.each([
  [2, 3],
  [4, 1],
  [8, 1],
])("beside %i peers, %i hanging effects leave a call for their report", async (peers, effects) => {
  const caller = new Caller(peers);
  expect(caller.budget.maxEffects).toBe(effects);
  for (const callee of [...Array.from({ length: effects }, () => "effect"), "report", "further"]) caller.call(callee);
  await Promise.resolve();
  expect(caller.callees.slice(effects)).toEqual(["report"]);
});

test("a repeated search among many objects gets past those that hang", async () => {
  const { budget } = new Caller(6);
  const reached: string[] = [];
  const getByName = (name: string): object => ({
    fetch: (_: string, { signal }: { signal: AbortSignal }) =>
      name < "n4"
        ? new Promise((_end, fail) => signal.addEventListener("abort", fail))
        : Promise.resolve(reached.push(name)),
  });
  const namespace = budget.limit({ getByName } as DurableObjectNamespace);
  for (let round = 0; round < 2; round += 1) {
    const late = new AbortController();
    const calls = ["n1", "n2", "n3", "n4"].map((name) => namespace.getByName(name).fetch("/", { signal: late.signal }));
    await vi.advanceTimersByTimeAsync(1);
    late.abort();
    await Promise.allSettled(calls);
  }
  expect(reached).toEqual(["n4"]);
});

test("an object can cancel its calls to itself, and no others, and their own signals still end them", async () => {
  const signals: Record<string, AbortSignal> = {};
  const getByName = (): object => ({
    fetch: (url: string, { signal }: { signal: AbortSignal }) => new Promise(() => void (signals[url] = signal)),
  });
  const budget = new CallBudget("g/n1");
  const namespace = budget.limit({ getByName } as unknown as DurableObjectNamespace);
  const late = new AbortController();
  void namespace.getByName("g/n1").fetch("late", { signal: late.signal });
  void namespace.getByName("g/n1").fetch("own");
  void namespace.getByName("g/n2").fetch("other", { signal: new AbortController().signal });
  await vi.advanceTimersByTimeAsync(1);
  const aborted = (): string[] => Object.keys(signals).filter((url) => signals[url]?.aborted);
  late.abort();
  expect(aborted()).toEqual(["late"]);
  budget.cancelNestedCalls();
  expect([aborted(), Object.keys(signals).length]).toEqual([["late", "own"], 3]);
});

test("two hanging peers of four leave a call for the object's own command", async () => {
  const caller = new Caller(4);
  for (const peer of ["p0", "p1", "p0", "p1"]) caller.call(peer);
  await vi.advanceTimersByTimeAsync(stallMs);
  for (const peer of ["p0", "p1"]) void caller.budget.run(peer, () => new Promise(() => {}));
  caller.call("itself");
  await vi.advanceTimersByTimeAsync(0);
  expect(caller.callees).toContain("itself");
});

test.each([0, 1])(
  "beside %i slow effects a search gets past hanging nodes, and the next group's at once",
  async (effects) => {
    const caller = new Caller(6);
    if (effects > 0) caller.call("effect");
    const reached: string[] = [];
    const getByName = (name: string): object => ({
      fetch: (_: string, { signal }: { signal: AbortSignal }) =>
        name.endsWith("n4")
          ? Promise.resolve(reached.push(name))
          : new Promise((_end, fail) => signal.addEventListener("abort", fail)),
    });
    const namespace = caller.budget.limit({ getByName } as DurableObjectNamespace);
    for (const [group, timeoutMs] of [
      ["a", 1300],
      ["b", 1],
    ] as const) {
      const late = new AbortController();
      const init = { signal: late.signal, headers: { [internalHeader.inquiry]: "1" } };
      const ask = (id: string) => namespace.getByName(`${group}/${id}`).fetch("/", init);
      const calls = Promise.allSettled(["n1", "n2", "n3", "n4"].map(ask));
      await vi.advanceTimersByTimeAsync(timeoutMs);
      late.abort();
      await calls;
    }
    expect(reached).toEqual(["a/n4", "b/n4"]);
  },
);

test("further calls to a hanging peer give way to other work, even if no call begins or ends", async () => {
  const caller = new Caller(4);
  for (const callee of ["p0", "p0", "p0", "p1", "other"]) caller.call(callee);
  await vi.advanceTimersByTimeAsync(stallMs - 1);
  expect(caller.callees).toEqual(["p0", "p0", "p0", "p1"]);
  await vi.advanceTimersByTimeAsync(1);
  expect(caller.callees).toEqual(["p0", "p0", "p1", "other"]);
});

test.each([
  { waitedMs: 800, isSent: false },
  { waitedMs: 300, isSent: true },
])("a report takes the last spare slot only if no peer is late: %j", async ({ waitedMs, isSent }) => {
  const caller = new Caller(2);
  const calls = Array.from({ length: 4 }, () => caller.call("p0"));
  vi.advanceTimersByTime(waitedMs);
  caller.call("p1");
  caller.call("_system/_monitor");
  await Promise.resolve();
  expect(caller.callees.includes("_system/_monitor")).toBe(isSent);
  expect(caller.budget.claimCapacityFor("p1")).toBe(!isSent);
  caller.end(calls[0]!, "silent");
  expect(caller.callees).toContain("_system/_monitor");
});
