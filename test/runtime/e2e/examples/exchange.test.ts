/** Tests the exchange of the examples: a state machine beside the store. */

import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { startCluster } from "../../../../src/tools/local/testing.ts";
import { projectPath } from "../../../harness/source-tree.ts";

const cluster = await startCluster({ config: join(projectPath, "docs/examples/exchange/wrangler.toml") });
afterAll(() => cluster.stop());
await cluster.connect().put("listings/acme", "Acme");

const post = (order: unknown, headers = {}, symbol = "acme"): Promise<Response> =>
  cluster.fetch(`/books/${symbol}`, { method: "POST", body: JSON.stringify(order), headers });
const place = async (trader: string, side: string, price: number, quantity: number, headers = {}): Promise<unknown> =>
  await (await post({ trader, side, price, quantity }, headers)).json();

test("orders match by price and time, and once, through a snapshot and a crash", async () => {
  await place("ada", "sell", 12, 5);
  await place("bob", "sell", 10, 3);
  await place("cy", "sell", 10, 4);
  await cluster.forceSnapshot({ group: "acme" });
  const key = { "Idempotency-Key": "17" };
  const bought = await place("di", "buy", 11, 9, key);
  expect(bought).toMatchObject({
    open: 2,
    trades: [
      { buyer: "di", seller: "bob", price: 10, quantity: 3 },
      { buyer: "di", seller: "cy", price: 10, quantity: 4 },
    ],
  });
  await cluster.stopLeader({ group: "acme" });
  expect(await place("di", "buy", 11, 9, key)).toEqual(bought);
  expect(await place("di", "buy", 11, 1, key)).toEqual({ error: "idempotency_key_reused", ambiguous: false });
  expect(await (await cluster.fetch("/books/acme")).json()).toMatchObject({
    bids: [{ trader: "di", price: 11, quantity: 2 }],
    asks: [{ trader: "ada", price: 12, quantity: 5 }],
  });
  await cluster.heal();
});

test("an invalid order and an unlisted symbol are refused", async () => {
  const order = { trader: "ada", side: "buy", price: 1, quantity: 1 };
  expect((await post({ ...order, price: -1 })).status).toBe(400);
  expect((await post(order, {}, "other")).status).toBe(404);
});
