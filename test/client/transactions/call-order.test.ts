/** Tests that the calls of a transaction take effect in the order in which they were made. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { z } from "zod";
import { type ClientEntry, connect, type Fetch, type Transaction } from "../../../src/client/index.ts";
import { TestWorker } from "../../group/test-worker.ts";
import { isLong } from "../../harness/extent.ts";

const worker = new TestWorker();
const fetch: Fetch = (input, init) => worker.send(init.method ?? "GET", input, init);
const raft = connect("http://localhost:8787", { fetch });

const writes = ["text", "bytes", "blob", "stream", "json", "typed put"] as const;
const slowWrites = ["slow update", "slow schema", "slow stream", "reading update"] as const;
const kinds = [
  ...writes,
  ...slowWrites,
  "delete",
  "typed delete",
  "increment",
  "update",
  "get",
  "typed get",
  "list",
] as const;
const call = fc.record({
  kind: fc.constantFrom(...kinds),
  name: fc.constantFrom("a", "b"),
  number: fc.nat(99),
  /** The ticks that pass before the next call. */
  ticks: fc.oneof(fc.constant(0), fc.nat(12)),
  /** The turns of the event loop before the next call, and those for which a slow write waits. */
  turns: fc.constantFrom(0, 0, 1, 4),
  slowTurns: fc.constantFrom(1, 8),
});
type Call = typeof call extends fc.Arbitrary<infer Value> ? Value : never;

const byName = (entries: readonly ClientEntry[]) =>
  Object.fromEntries(entries.map((entry) => [entry.key.slice(-1), entry.json()] as const));

async function wait(turns: number): Promise<true> {
  for (let turn = 0; turn < turns; turn += 1) await new Promise((resolve) => setImmediate(resolve));
  return true;
}

function make(tx: Transaction, prefix: string, { kind, name, number, slowTurns }: Call): Promise<unknown> {
  const [key, text, typed] = [prefix + name, String(number), raft.collection(prefix, z.number()).in(tx)];
  const buffer = new TextEncoder().encode(text);
  const pull = async (stream: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    await wait(slowTurns);
    stream.enqueue(new TextEncoder().encode(text));
    stream.close();
  };
  const checked = z.number().refine(() => wait(slowTurns));
  const made = {
    "slow update": () => typed.update(name, (value = 0) => wait(slowTurns).then(() => 2 * value + 1)),
    "reading update": () => typed.update(name, async () => 2 * ((await typed.get(name)) ?? 0) + 1),
    "slow schema": () => raft.collection(prefix, checked).in(tx).put(name, number),
    "slow stream": () => tx.put(key, new ReadableStream({ pull })),
    text: () => tx.put(key, text),
    bytes: () => tx.put(key, buffer),
    blob: () => tx.put(key, new Blob([text])),
    stream: () => tx.put(key, new Blob([text]).stream()),
    json: () => tx.putJson(key, number),
    "typed put": () => typed.put(name, number),
    delete: () => tx.delete(key),
    "typed delete": () => typed.delete(name),
    increment: () => tx.increment(key, number),
    update: () => typed.update(name, (value = 0) => 2 * value + 1),
    get: () => tx.getJson(key),
    "typed get": () => typed.get(name),
    list: async () => byName(await tx.list({ prefix })),
  }[kind]();
  buffer.fill(0);
  return made;
}

/** Applies the call to a plain object, and returns what it should return. */
function model(state: Record<string, number>, { kind, name, number }: Call): unknown {
  if (kind === "list") return { ...state };
  if (kind.endsWith("get")) return state[name] ?? null;
  if (kind.endsWith("update")) return (state[name] = 2 * (state[name] ?? 0) + 1);
  if (kind.endsWith("delete")) Reflect.deleteProperty(state, name);
  else state[name] = kind === "increment" ? (state[name] ?? 0) + number : number;
  return undefined;
}

test("calls that are awaited together read and store what they would one by one, whatever they wait for", async () => {
  let runs = 0;
  const law = fc.property(fc.array(call, { minLength: 2, maxLength: 8 }), async (calls) => {
    const [prefix, state] = [`${(runs += 1)}/`, { a: 7 }];
    await raft.put(`${prefix}a`, "7");
    const results = await raft.transaction(async (tx) => {
      const made = [];
      for (const one of calls) {
        made.push(make(tx, prefix, one));
        for (let tick = 0; tick < one.ticks; tick += 1) await Promise.resolve();
        if (one.turns > 0) await wait(one.turns);
      }
      return await Promise.all(made);
    });
    expect(results).toEqual(calls.map((one) => model(state, one)));
    const { entries } = await raft.list({ prefix });
    expect(byName(entries)).toEqual(state);
  });
  await fc.assert(law, { seed: 1, numRuns: isLong ? 1000 : 120 });
});

test("an update keeps the TTL with which an increment of the same transaction has created its key", async () => {
  const visits = raft.collection("visits/", z.number());
  await raft.transaction(async (tx) => {
    await tx.increment("visits/a", 2, { ttlMs: 60_000 });
    await visits.in(tx).update("a", (count = 0) => count * 10);
  });
  expect([await visits.get("a"), await visits.getTtl("a")]).toEqual([20, expect.closeTo(60_000, -4)]);
});

test("an update that is called during the async function of another one waits for it", async () => {
  const counts = raft.collection("counts/", z.number());
  await raft.transaction(async (tx) => {
    const [begun, end] = [Promise.withResolvers<void>(), Promise.withResolvers<number>()];
    const first = counts.in(tx).update("a", () => {
      begun.resolve();
      return end.promise;
    });
    await begun.promise;
    const second = counts.in(tx).update("a", (count = 0) => count + 1);
    end.resolve(10);
    await Promise.all([first, second]);
  });
  expect(await counts.get("a")).toBe(11);
});

test.each(["put", "update"] as const)(
  "a schema can read the key of its own %s before its first await",
  async (kind) => {
    const prefix = `checked ${kind}/`;
    await raft.put(`${prefix}a`, "1");
    const seen = await raft.transaction(async (tx) => {
      const found = new Set<unknown>();
      const schema = z.number().refine(async () => {
        const [listed, read] = await Promise.all([tx.list({ prefix }), tx.getJson(`${prefix}a`)]);
        found.add(listed[0]?.json()).add(read);
        return true;
      });
      const typed = raft.collection(prefix, schema).in(tx);
      await (kind === "put" ? typed.put("a", 2) : typed.update("a", () => 2));
      return found;
    });
    expect([seen.has(1), await raft.getJson(`${prefix}a`)]).toEqual([true, 2]);
  },
);

test("a write that is called during the async check of a schema waits for it", async () => {
  const schema = z.number().refine(() => Promise.resolve(true));
  const slow = raft.collection("slow/", schema);
  await raft.transaction((tx) => Promise.all([slow.in(tx).put("a", 1), tx.increment("slow/a", 2)]));
  expect(await slow.get("a")).toBe(3);
});

test("a write that a stream makes of its own key comes after the stream's", async () => {
  await raft.transaction(async (tx) => {
    let inner: Promise<void> | undefined;
    const pull = (stream: ReadableStreamDefaultController<Uint8Array>): void => {
      inner = tx.put("nested", "second");
      stream.close();
    };
    await tx.put("nested", new ReadableStream({ pull }, { highWaterMark: 0 }));
    await inner;
  });
  expect(await raft.getText("nested")).toBe("second");
});

test("a collection's deletions take effect without being awaited, like those of the transaction", async () => {
  const carts = raft.collection("carts/", z.number());
  await Promise.all([carts.put("a", 1), carts.put("b", 2)]);
  await raft.transaction(async (tx) => {
    for (const { key } of await carts.in(tx).list()) void carts.in(tx).delete(key);
  });
  expect(await carts.list()).toMatchObject({ entries: [] });
});
