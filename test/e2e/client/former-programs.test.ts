/** Runs programs that worked with 0.7.0 and not with 0.8.0, also as a part of `npm run former`. */

import { execFile } from "node:child_process";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import { z } from "zod";
import type { RaftClient, StandardSchema } from "../../../src/client/index.ts";
import { startCluster, type TestCluster } from "../../../src/local/testing.ts";

let cluster: TestCluster;
const logs: string[] = [];

beforeAll(async () => {
  cluster = await startCluster({ config: null, onLog: (line) => void logs.push(line) });
});

afterEach(() => vi.restoreAllMocks());
afterAll(() => cluster.stop());

async function send(method: string, path: string, body: string | null = null): Promise<Record<string, unknown>> {
  const response = await cluster.fetch(`/v1/groups/${path}`, { method, body });
  return await response.json();
}

async function newGroup(group: string): Promise<RaftClient> {
  await send("PUT", `${group}?timeout=60s`, "{}");
  return cluster.connect({ group, timeoutMs: 60_000 });
}

async function updated<Value>(
  group: string,
  stored: unknown,
  schema: StandardSchema<Value, Value>,
  change: (value: Value) => Value,
) {
  const warnings = vi.spyOn(console, "warn").mockImplementation(() => {});
  const raft = await newGroup(group);
  await raft.putJson(`${group}/x`, stored);
  await raft.collection(`${group}/`, schema).update("x", (value) => change(value!));
  return { json: await raft.getJson(`${group}/x`), hasWarned: warnings.mock.calls.length > 0 };
}

/** Collects the keys of one moment and reads them together, as DataLoader does. */
function loaderOf<Value>(read: (key: string) => Promise<Value>): (key: string) => Promise<Value> {
  const cache = new Map<string, Promise<Value>>();
  let batch: { keys: string[]; values: Promise<Value[]> } | undefined;
  const load = async (key: string): Promise<Value> => {
    const keys = batch?.keys ?? [];
    const readAll = (): Promise<Value[]> => {
      batch = undefined;
      return Promise.all(keys.map(read));
    };
    batch ??= { keys, values: sleep(0).then(readAll) };
    const at = keys.push(key) - 1;
    return (await batch.values)[at]!;
  };
  return (key) => cache.get(key) ?? cache.set(key, load(key)).get(key)!;
}

test("a transaction ends although an update and a reader share a loader", async () => {
  const raft = await newGroup("loader");
  const all = raft.collection("c/", z.object({ n: z.number() }));
  await Promise.all([all.put("a", { n: 1 }), all.put("b", { n: 5 })]);
  const [sum] = await raft.transaction((tx) => {
    const load = loaderOf((key) => all.in(tx).get(key));
    const updating = all.in(tx).update("a", async (old) => ({ n: old!.n + (await load("b"))!.n }));
    return Promise.all([updating, load("a"), load("b")]);
  });
  expect(sum).toEqual({ n: 6 });
});

test("a transaction streams an index into the folder that it lists", async () => {
  const raft = await newGroup("index");
  await raft.put("d/1", "a");
  await raft.transaction((tx) => {
    const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
      for (const { key } of await tx.list({ prefix: "d/" })) controller.enqueue(new TextEncoder().encode(key));
      controller.close();
    };
    return tx.put("d/index", new ReadableStream({ pull }, { highWaterMark: 0 }));
  });
  expect(await raft.getText("d/index")).toBe("d/1");
});

test("a task with an id keeps its hidden owner when it is completed", async () => {
  const texts = { title: z.string(), status: z.string(), due: z.string().optional(), doneAt: z.string().optional() };
  const tasks = z.array(z.object({ id: z.number(), ...texts }));
  const stored = { open: [{ id: 1, title: "Pay", status: "open", due: "03-01", owner: "ada" }], done: [] };
  const { json } = await updated("tasks", stored, z.object({ open: tasks, done: tasks }), ({ open }) => ({
    open: [],
    done: open.map((one) => {
      const { due: _, ...task } = one;
      return { ...task, status: "done", doneAt: "03-02" };
    }),
  }));
  expect(json).toEqual({ open: [], done: [{ id: 1, title: "Pay", status: "done", doneAt: "03-02", owner: "ada" }] });
});

test("an item without an id that is renamed after its list was logged warns, and keeps its note under a loose schema", async () => {
  const stored = [
    { label: "tea", count: 1, note: "green" },
    { label: "jam", count: 2, note: "plum" },
  ];
  const fields = { label: z.string(), count: z.number() };
  const rename = <Item extends { label: string }>(items: Item[]): Item[] => {
    JSON.stringify(items);
    return items.with(0, { ...items[0]!, label: "figs" });
  };
  expect(await updated("strict", stored, z.array(z.object(fields)), rename)).toMatchObject({ hasWarned: true });
  vi.restoreAllMocks();
  const loose = await updated("loose", stored, z.array(z.looseObject(fields)), rename);
  expect(loose).toEqual({ json: rename(stored), hasWarned: false });
});

test("after a tenant has moved in, a neighbour's watch gets compacted for a computed revision, and resumes from one that it has seen", async () => {
  const [raft, source] = [await newGroup("target"), await newGroup("source")];
  await source.put("acme/a", "1");
  await send("POST", "source/backups");
  const { revision: seen } = await raft.put("own/a", "first");
  await send("POST", "source/restore?into=target&only=acme/");
  const { revision } = await raft.put("own/a", "last");
  await expect(raft.watch({ prefix: "own/", from: revision - 10 }).then((watch) => watch.next())).rejects.toThrow(
    "compacted",
  );
  using watch = await raft.watch({ prefix: "own/", from: seen });
  expect(await watch.next()).toMatchObject({ type: "changes" });
});

test("a project that sets the condition workerd for its tests in Node starts a cluster", async () => {
  const program = `const { startCluster } = await import("durable-raft/testing");
    const cluster = await startCluster({ config: null });
    console.log((await cluster.connect().put("a", "1")).revision);
    await cluster.stop();`;
  // Vite resolves only the test's own import under that condition.
  const hook = `data:text/javascript,import { registerHooks } from "node:module";
    registerHooks({ resolve: (name, context, next) =>
      next(name, name === "durable-raft/testing" ? { ...context, conditions: ["workerd"] } : context) });`;
  const words = ["--no-warnings", "--import", hook, "--input-type=module", "--eval", program];
  const { stdout } = await promisify(execFile)(process.execPath, words, { cwd: join(import.meta.dirname, "../../..") });
  expect(stdout.trim()).toBe("2");
});

test("a write is retried across a restore that keeps existing keys", async () => {
  const raft = await newGroup("kept");
  await raft.put("n", "1");
  const { revision } = await send("POST", "kept/backups");
  await raft.increment("n", 1, { idempotencyKey: "first" });
  await send("POST", `kept/restore?into=kept&revision=${String(revision)}&if_absent=true`);
  await raft.increment("n", 1);
  expect((await raft.increment("n", 1, { idempotencyKey: "first" })).value).toBe(2n);
});

test("an increment by null adds 1, and the client and the Worker warn", async () => {
  const warnings = vi.spyOn(console, "warn").mockImplementation(() => {});
  const raft = await newGroup("null");
  expect((await raft.increment("credit", null as never)).value).toBe(1n);
  expect(warnings.mock.calls.join()).toContain("by null adds 1");
  await vi.waitFor(() => expect(logs.join()).toMatch(/field_warning[^}]*null adds 1/), 60_000);
});

test.each([2, 5, 9, 14, 18])("a transaction of %i MB is told the limit of a transaction", async (count) => {
  const raft = await newGroup("large");
  const puts = Array.from({ length: count }, (_, at) => ({ key: `k${at}`, value: "x".repeat(1e6) }));
  const writing = raft.transaction((tx) => Promise.all(puts.map(({ key, value }) => tx.put(key, value))));
  await expect(writing).rejects.toThrow(/^too_large: A \w+ can have at most 1800000 bytes/);
  await expect(raft.txn({ success: puts.map((put) => ({ put })) })).rejects.toThrow("at most 1800000 bytes");
});
