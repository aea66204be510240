/** Tests the whole product in one isolate whose budget of memory is far too small. */

import { afterEach, expect, test } from "vitest";
import { isolate, MemoryBudget, memoryLimitBytes } from "../../../src/support/memory/memory.ts";
import { ids, SmallGroup } from "./small-group.ts";
import { begin } from "./steps/step-kind.ts";

let group: SmallGroup;

function start(limitBytes = 100_000): MemoryBudget {
  group = new SmallGroup(1_000_000_000);
  const budget = new MemoryBudget(limitBytes);
  isolate.memory = () => budget;
  return budget;
}

afterEach(() => group.system.close());

test("large writes and reads at the same time all end, in one term", async () => {
  const budget = start();
  const value = "x".repeat(70_000);
  await group.ask("PUT", "kv/k", value);
  const term = group.object("n1").node?.driver.raft.term;
  const client = group.system.clientOf(0);
  const replies = Promise.all(
    Array.from({ length: 12 }, (_, at) =>
      at % 2 === 0
        ? client.ask({ kind: "other" }, "PUT", `kv/k${at}`, { body: value })
        : client.ask({ kind: "other" }, "GET", "kv/k", {}),
    ),
  );
  await group.system.until(begin(replies), 60_000);
  expect((await replies).map((reply) => reply?.status)).toEqual(Array.from({ length: 6 }, () => [201, 200]).flat());
  const uses = ["bodies", "commands", "answers", "responses"] as const;
  expect(uses.map((use) => budget.usedBytes(use))).toEqual([0, 0, 0, 0]);
  expect(group.object("n1").node?.driver.raft.term).toBe(term);
});

test.each([
  ["GET", "deployment/health", "surveys"],
  ["GET", "deployment/metrics", "surveys"],
  ["POST", "cluster/members/n1/probe", "bodies"],
] as const)("%s %s needs memory although it has no body", async (method, path, use) => {
  const budget = start();
  await group.ask("PUT", "kv/k", "v");
  const other = budget.share(use);
  other.hold(1, 60_000);
  expect((await group.ask(method, `${path}?timeout=2s`)).status).toBe(429);
  other.release();
  expect((await group.ask(method, path)).status).toBe(200);
  expect(budget.usedBytes(use)).toBe(0);
});

test("nodes without memory for caches hold little after an import, and lose nothing in a restart", async () => {
  start();
  const lines = Array.from({ length: 1500 }, (_, at) => JSON.stringify({ key: `k${at % 1200}`, value: `v${at}` }));
  expect((await group.ask("POST", "import", lines.join("\n"))).status).toBe(200);
  await group.system.pass(2000);
  for (const id of ids) {
    const { machine, raft } = group.object(id).node!.driver;
    expect(machine.cachedBytes!() + raft.log.cachedBytes).toBeLessThanOrEqual(96 * 1024);
    group.object(id).crash();
  }
  const { text } = await group.ask(
    "POST",
    "txn",
    `{"then":[{"get":{"prefix":"k","count_only":true}},{"get":{"key":"k7"}}]}`,
  );
  expect(text).toMatch(/"count":1200.*"value":"v1207"/);
});

test("a quiescent node that stays in memory loses its caches when they count no more", async () => {
  const budget = start(memoryLimitBytes);
  await group.ask("PUT", "kv/k", "x".repeat(500_000));
  const cores = ids.map((id) => group.object(id).node!.driver.raft);
  await group.system.pass(60_000);
  expect(budget.usedBytes("caches")).toBe(0);
  expect(cores.map(({ quiescent, log }) => [quiescent, log.cachedBytes])).toEqual(ids.map(() => [true, 0]));
});
