/** Ranges that are too large for one response of a node. */

import { expect, onTestFinished, test, vi } from "vitest";
import { useBudget } from "../../harness/use-budget.ts";
import { base64, EtcdApp, type Json } from "./etcd-app.ts";

const all = { key: base64("k/"), range_end: base64("k0") };
const value = (key: string): string => key.repeat(250_000);
/** In the order of their writes. Together they have 12 MB. */
const keys = [3, 1, 4, 0, 5, 9, 2, 6, 8, 7, 11, 10].map((number) => `k/${String(number).padStart(2, "0")}`);
const sorted = keys.toSorted();

async function filled(): Promise<EtcdApp> {
  const app = new EtcdApp();
  for (const key of [...keys, "k0"]) await app.send("PUT", `/v1/kv/${key}`, { body: value(key) });
  return app;
}

function outline({ kvs, ...rest }: Json): Json {
  const items = (kvs as { key: string; value: string }[]).map((item) => [atob(item.key), atob(item.value)] as const);
  return { keys: items.map(([key, text]) => (text === value(key) ? key : "another value")), ...rest };
}

let shared: Promise<EtcdApp> | undefined;

test.each([
  [{}, { keys: sorted }],
  [{ limit: 10_000, serializable: true }, { keys: sorted }],
  [{ limit: 12 }, { keys: sorted }],
  [
    { limit: 10, sort_order: "DESCEND" },
    { keys: sorted.toReversed().slice(0, 10), more: true },
  ],
  [{ min_mod_revision: 3 }, { keys: keys.slice(1).toSorted() }],
  [
    { sort_target: "MOD", limit: 11 },
    { keys: keys.slice(0, 11), more: true },
  ],
  [{ sort_target: "VALUE", sort_order: "DESCEND" }, { keys: sorted.toReversed() }],
  [{ range_end: base64("k/".padEnd(2049, "\xff")) }, { keys: sorted }],
  [{ revision: 11 }, { keys: keys.slice(0, 10).toSorted(), count: "10" }],
])("a range of more than 8 MiB is answered whole: %#", async (more, expected) => {
  const { body } = await (await (shared ??= filled())).call("kv/range", { ...all, ...more });
  expect(outline(body)).toEqual({ count: "12", ...expected });
});

test("its pages are of one revision, although keys change while the client reads", async () => {
  const app = await filled();
  const revision = await app.revision();
  const response = await app.fetch("/v3/kv/range", all);
  await app.call("kv/deleterange", all);
  const { header, ...body } = await response.json<Json>();
  expect(header).toMatchObject({ revision: `${revision}` });
  expect(outline(body)).toEqual({ keys: sorted, count: "12" });
});

test("a compaction beyond its revision breaks it off", async () => {
  const app = await filled();
  const response = await app.fetch("/v3/kv/range", all);
  await app.call("kv/deleterange", all);
  await app.call("kv/compaction", { revision: await app.revision() });
  await expect(response.json()).rejects.toMatchObject({ code: "compacted" });
});

test("its sorted keys count until a slow client has left", async () => {
  const [budget, app] = [useBudget(), await filled()];
  vi.useFakeTimers({ shouldAdvanceTime: true });
  onTestFinished(() => void vi.useRealTimers());
  const { body } = await app.fetch("/v3/kv/range", { ...all, sort_target: "MOD" });
  await vi.advanceTimersByTimeAsync(20_000);
  expect(budget.usedBytes("outlines")).toBeGreaterThan(0);
  await body?.cancel();
  await vi.advanceTimersByTimeAsync(100);
  expect(budget.usedBytes("outlines")).toBe(0);
});

test("its pages do not wait for the memory of its own sorted keys", async () => {
  const app = await filled();
  useBudget(1_000_000);
  const { body } = await app.call("kv/range", { ...all, sort_target: "MOD" });
  expect(outline(body)).toEqual({ keys, count: "12" });
});

test("a client that does not read gives way to another sorted range", async () => {
  const app = await filled();
  const outlines = useBudget().share("outlines");
  vi.useFakeTimers({ shouldAdvanceTime: true });
  onTestFinished(() => void vi.useRealTimers());
  const range = () => app.fetch("/v3/kv/range", { ...all, sort_target: "MOD" });
  const stalled = await range();
  outlines.hold(17_000_000, Number.POSITIVE_INFINITY);
  await vi.advanceTimersByTimeAsync(10_000);
  expect((await range()).status).toBe(429);
  await vi.advanceTimersByTimeAsync(1000);
  await expect(stalled.text()).rejects.toMatchObject({ code: "overloaded" });
});
