/** Tests how entries are read, and written again under their revision. */

import { expect, test } from "vitest";
import { connect, type Fetch, key } from "../../../src/client/index.ts";
import { TestWorker } from "../../group/test-worker.ts";

const worker = new TestWorker();
const fetch: Fetch = (input, init) => worker.send(init.method ?? "GET", input, init);
const raft = connect("http://localhost:8787", { fetch });

test("an entry gives its text and JSON, and is still a plain value", async () => {
  await raft.putJson("user", { name: "Ada" });
  const entry = await raft.get("user");
  expect([entry?.text(), entry?.json()]).toEqual(['{"name":"Ada"}', { name: "Ada" }]);
  expect(structuredClone(entry)).toStrictEqual(entry);
  const { entries } = await raft.list({ prefix: "user", keysOnly: true });
  expect(() => entries[0]?.text()).toThrow("The entry has no value");
});

test("get reads at a revision", async () => {
  const { revision } = await raft.put("theme", "light");
  await raft.batch([key("theme").put("dark"), key("later").put("1")]);
  const entries = await raft.getMany(["theme", "later"], { revision });
  expect(entries.map((entry) => entry?.text())).toEqual(["light", undefined]);
  await expect(raft.get("theme", { revision: revision + 100 })).rejects.toMatchObject({ code: "future_revision" });
});

test("the result of an increment is valid JSON, with all its digits", async () => {
  const add = key("sum").increment();
  const results = [
    await raft.increment("sum", 2n ** 60n),
    ...(await raft.batch([add])),
    ...(await raft.txn({ success: [add] })).results,
  ];
  expect(await Response.json(results).json()).toMatchObject(
    [0n, 1n, 2n].map((more) => ({ value: `${2n ** 60n + more}` })),
  );
});

test.each([0, null])("one of ten callers creates a key with ifRevision: %s", async (ifRevision) => {
  const puts = Array.from({ length: 10 }, () => raft.put(`new/${ifRevision}`, "1", { ifRevision } as never));
  expect((await Promise.allSettled(puts)).filter(({ status }) => status === "fulfilled")).toHaveLength(1);
});
