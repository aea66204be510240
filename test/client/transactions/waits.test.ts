/** Tests that a transaction ends, whatever its functions, schemas and streams wait for. */

import * as fc from "fast-check";
import { afterEach, expect, test, vi } from "vitest";
import { z } from "zod";
import { connect, type Fetch, type RaftError, skip, type Transaction } from "../../../src/client/index.ts";
import { elsewhere } from "../../harness/elsewhere.ts";
import { isLong } from "../../harness/extent.ts";
import { fetch, inFastTime, later, nextTurn } from "./fast-time.ts";

const raft = connect("http://localhost:8787", { fetch });
const never = () => new Promise<never>(() => {});

afterEach(() => void vi.useRealTimers());

/** Reads the keys of one turn together, and each key once, as DataLoader does. */
function loaderOf(read: (name: string) => Promise<unknown>): (name: string) => Promise<unknown> {
  const loaded = new Map<string, Promise<unknown>>();
  let names: string[] = [];
  let batch: Promise<unknown> | undefined;
  return (name) => {
    if (!loaded.has(name)) {
      names.push(name);
      batch ??= nextTurn().then(() => {
        const taken = names;
        [names, batch] = [[], undefined];
        return Promise.all(taken.map(read));
      });
      loaded.set(name, batch);
    }
    return loaded.get(name) ?? never();
  };
}

const names = fc.constantFrom("a", "b");
const call = fc.record({
  /** What makes the read. `caller` is the function of the transaction. */
  kind: fc.constantFrom("caller", "function", "thenable", "stream", "schema", "increment"),
  name: names,
  read: fc.record({ by: fc.constantFrom("get", "list", "loader", "earlier read"), name: names }),
  ticks: fc.oneof(fc.constant(0), fc.nat(12)),
});
type Call = typeof call extends fc.Arbitrary<infer Value> ? Value : never;

/** Returns a function that makes a call. Each write leaves a number above 1. */
function callsIn(tx: Transaction, prefix: string): (one: Call) => Promise<unknown> {
  const typed = raft.collection(prefix, z.number()).in(tx);
  const load = loaderOf((name) => typed.get(name));
  let earlier: Promise<unknown> | undefined;
  return ({ kind, name, read: { by, name: other } }) => {
    const read = (): Promise<unknown> => {
      if (by === "earlier read" && earlier !== undefined) return earlier;
      return (earlier = by === "list" ? typed.list() : by === "loader" ? load(other) : typed.get(other));
    };
    const two = () => read().then(() => 2);
    const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
      controller.enqueue(new TextEncoder().encode(String(await two())));
      controller.close();
    };
    // oxlint-disable-next-line unicorn/no-thenable -- A lazy query begins when it is awaited.
    const lazy = { then: (resolve: (value: number) => void) => void two().then(resolve) };
    const checked = z.number().refine(async () => (await tx.list({ prefix })).length > 0);
    return {
      caller: read,
      function: () => typed.update(name, two),
      thenable: () => typed.update(name, () => lazy as never),
      stream: () => tx.put(prefix + name, new ReadableStream({ pull }, { highWaterMark: 0 })),
      schema: () => raft.collection(prefix, checked.refine(two)).in(tx).put(name, 2),
      increment: () => tx.increment(prefix + name),
    }[kind]();
  };
}

test("a transaction whose functions, schemas and streams read it commits all its writes, or names a key and writes nothing", async () => {
  const outcomes = new Set<boolean>();
  let runs = 0;
  const law = fc.property(fc.array(call, { minLength: 1, maxLength: 6 }), async (calls) => {
    const prefix = `waits ${(runs += 1)}/`;
    await Promise.all([raft.put(`${prefix}a`, "1"), raft.put(`${prefix}b`, "1")]);
    const work = async (tx: Transaction): Promise<void> => {
      const [make, made] = [callsIn(tx, prefix), [] as Promise<unknown>[]];
      for (const one of calls) {
        made.push(make(one));
        for (let tick = 0; tick < one.ticks; tick += 1) await Promise.resolve();
      }
      await Promise.all(made);
    };
    const error = await inFastTime(() =>
      raft.transaction(work, { timeoutMs: 20_000 }).catch((error_: unknown) => error_ as RaftError),
    );
    const { entries } = await raft.list({ prefix });
    const written = new Set(calls.filter(({ kind }) => kind !== "caller").map(({ name }) => prefix + name));
    const changed = new Set(entries.filter((entry) => entry.json<number>() > 1).map(({ key }) => key));
    outcomes.add(error === undefined);
    expect(changed).toEqual(error === undefined ? written : new Set());
    if (error === undefined) return;
    expect(error).toMatchObject({ code: "timeout", ambiguous: false });
    expect(written).toContain(error.facts["key"]);
    expect(error.message).toContain(`A write of "${String(error.facts["key"])}"`);
  });
  await fc.assert(law, { seed: 1, numRuns: isLong ? 1000 : 50 });
  expect(outcomes.size).toBe(2);
});

test("a read waits for an earlier update whose function awaits only requests of the transaction", async () => {
  const slowly: Fetch = (input, init) =>
    new Promise((resolve) => setTimeout(resolve, 3000)).then(() => fetch(input, init));
  const distant = connect("http://localhost:8787", { fetch: slowly });
  const sums = distant.collection("sums/", z.number());
  await Promise.all([raft.put("sums/a", "1"), raft.put("sums/b", "5")]);
  const [, read] = await inFastTime(() =>
    distant.transaction((tx) =>
      Promise.all([
        sums.in(tx).update("a", async (a = 0) => a + ((await sums.in(tx).get("b")) ?? 0)),
        sums.in(tx).get("a"),
      ]),
    ),
  );
  expect(read).toBe(6);
});

const slowWrites: Record<string, (tx: Transaction) => Promise<unknown>> = {
  "a stream whose five chunks come a second apart"(tx) {
    const chunks = "12345".split("");
    const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
      await later(1000);
      controller.enqueue(new TextEncoder().encode(chunks.shift()));
      if (chunks.length === 0) controller.close();
    };
    return tx.put("slow/a", new ReadableStream({ pull }));
  },
  "a stream that is silent for five seconds"(tx) {
    const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
    void later(5000).then(() => new Blob(["12345"]).stream().pipeTo(writable));
    return tx.put("slow/a", readable);
  },
  "an update whose schema takes a second"(tx) {
    const schema = z.number().refine((value) => value === 1 || later(1000).then(() => true));
    return raft
      .collection("slow/", schema)
      .in(tx)
      .update("a", () => 12_345);
  },
};

test.each(Object.entries(slowWrites))("a read keeps its order behind %s", async (_, write) => {
  await raft.put("slow/a", "1");
  const [, read] = await inFastTime(() => raft.transaction((tx) => Promise.all([write(tx), tx.getText("slow/a")])));
  expect(read).toBe("12345");
});

const counts = raft.collection("stuck/", z.number());
const stuck: Record<string, (tx: Transaction) => Promise<unknown>> = {
  "a promise after a write": (tx) => tx.put("stuck/a", "").then(never),
  "a stream": (tx) => tx.put("stuck/a", new ReadableStream()),
  "a stream beside a skipped update": (tx) =>
    Promise.all([counts.in(tx).update("b", () => skip), tx.put("stuck/a", new ReadableStream())]),
  "an update within an update of its key": (tx) => counts.in(tx).update("a", () => counts.in(tx).update("a", () => 1)),
};

test.each(Object.entries(stuck))("timeoutMs and the signal end a run that waits for %s", async (_, work) => {
  await expect(raft.transaction(work, { timeoutMs: 50 })).rejects.toMatchObject({ code: "timeout", ambiguous: false });
  const end = new AbortController();
  const aborted = raft.transaction(work, { signal: end.signal });
  void nextTurn().then(() => end.abort());
  await expect(aborted).rejects.toMatchObject({ code: "aborted", ambiguous: false });
});

test("a circular wait names its key also after a lost conflict", async () => {
  let runs = 0;
  const work = async (tx: Transaction): Promise<unknown> => {
    await tx.get("stuck/other");
    if ((runs += 1) > 1) {
      return await counts.in(tx).update("a", () => later(1).then(() => counts.in(tx).get("a")) as never);
    }
    return await Promise.all([elsewhere(() => raft.put("stuck/other", "")), tx.put("stuck/a", "1")]);
  };
  const ended = inFastTime(() => raft.transaction(work, { timeoutMs: 20_000 }));
  await expect(ended).rejects.toMatchObject({ code: "timeout", facts: { key: "stuck/a" } });
});

test.each(["timeoutMs", "signal"])("a run without writes returns its result or error after its %s", async (name) => {
  const late = (finish: () => string) => {
    const end = new AbortController();
    const work = async (): Promise<string> => {
      end.abort();
      await new Promise((resolve) => setTimeout(resolve, 40));
      return finish();
    };
    return raft.transaction(work, name === "signal" ? { signal: end.signal } : { timeoutMs: 20 });
  };
  expect(await late(() => "report")).toBe("report");
  await expect(late(() => JSON.parse("{") as string)).rejects.toThrow(SyntaxError);
});

test("a run whose only update was skipped returns its result after its timeoutMs", async () => {
  const work = async (tx: Transaction): Promise<string> => {
    await Promise.all([counts.in(tx).update("a", () => skip), counts.in(tx).get("a")]);
    return await later(8000).then(() => "report");
  };
  expect(await inFastTime(() => raft.transaction(work, { timeoutMs: 5000 }))).toBe("report");
});

test("a run that continues after its timeout commits nothing", async () => {
  const [resumed, ended] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const late = (tx: Transaction) => Promise.all([tx.put("late", ""), resumed.promise]).finally(ended.resolve);
  await expect(raft.transaction(late, { timeoutMs: 20 })).rejects.toThrow("did not return in time");
  resumed.resolve();
  await ended.promise;
  expect(await raft.get("late")).toBeNull();
});

test("the default timeout ends a run once it writes, and lets a slow one without writes return", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  const slowly = () => new Promise((resolve) => setTimeout(resolve, 90_000));
  const outcomes = Promise.allSettled([
    raft.transaction(() => slowly().then(() => "report")),
    raft.transaction((tx) => slowly().then(() => tx.put("stuck/a", new ReadableStream()))),
  ]);
  await vi.advanceTimersByTimeAsync(90_000);
  expect(await outcomes).toMatchObject([{ value: "report" }, { reason: { code: "timeout" } }]);
});
