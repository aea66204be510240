/** Tests that `onRequest` shows only sales that commit, on test/runtime/e2e/replicated/request-gate/worker.ts. */

import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, afterEach, expect, test } from "vitest";
import { startCluster } from "../../../../src/tools/local/testing.ts";
import { steady } from "../../../harness/steady-timing.ts";

const cluster = await startCluster({ config: join(import.meta.dirname, "request-gate/wrangler.toml"), vars: steady });
afterEach(() => cluster.heal());
afterAll(() => cluster.stop());

async function ask(...order: unknown[]): Promise<unknown> {
  return await (await cluster.fetch("/", { method: "POST", body: JSON.stringify(order) })).json();
}

const ways = ["field", "error", "early", "late", "poll", "stream", "bytes", "pipe", "socket"];
const streaming = ["stream", "bytes", "pipe", "socket"];

async function lookAll(name: string, chosen: readonly string[], withinMs: number): Promise<Record<string, unknown>> {
  const shown = await Promise.all(chosen.map((way) => ask(name, "look", [way, withinMs])));
  return Object.fromEntries(chosen.map((way, at) => [way, shown[at]]));
}

test("each way shows the sales that commit", async () => {
  await ask("committed", "sell");
  const looking = new AbortController();
  const sales = (async () => {
    while (!looking.signal.aborted) await ask("committed", "sell").then(() => sleep(100));
  })();
  const shown = await lookAll("committed", ways, 4000).finally(() => looking.abort());
  await sales;
  for (const [way, text] of Object.entries(shown)) {
    expect([way, text]).toEqual([way, expect.stringMatching(/^(?:Error: )?(?:sold \d+;)+$/)]);
    const numbers = String(text).match(/\d+/g)!.map(Number);
    expect(numbers).toEqual(numbers.map((_, at) => numbers[0]! + at));
    expect([way, numbers.length > 1]).toEqual([way, streaming.includes(way)]);
  }
});

test("no way shows a sale that has no majority", async () => {
  await ask("lost", "sell");
  const { region } = await cluster.leader({ group: "lost" });
  const opened = lookAll("lost", ways, 6000);
  await sleep(400);
  for (const other of ["weur", "enam", "eeur"]) if (other !== region) await cluster.cutOff(other);
  const sale = ask("lost", "sell");
  await sleep(100);
  // Without a majority, a request reaches a node after 8 s.
  const [before, after] = await Promise.all([opened, lookAll("lost", ["field"], 30_000)]);
  await cluster.heal();
  await sale;
  expect(JSON.stringify(before)).not.toContain("sold 2");
  expect(before["socket"]).toBe("sold 1;");
  expect(after).toEqual({ field: "sold 1;" });
});

test.each(["sell", "sellLater"])("no way shows a sale that %s() undoes", async (method) => {
  await ask(method, method);
  const opened = lookAll(method, ways, 2000);
  await sleep(300);
  expect(await ask(method, method, true)).toBe("Error: Not paid.");
  expect(JSON.stringify(await opened)).not.toContain("sold 2");
});

test("a request that shows nothing of an undone call goes on", async () => {
  await ask("undone", "sell");
  expect(await lookAll("undone", ["early", "ticker", "caught"], 30_000)).toEqual({
    early: "sold 1;",
    ticker: "abc",
    caught: "refused at 1",
  });
});
