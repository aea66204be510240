/** Tests the ticket shop of the examples, against a payment provider that records its charges. */

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { afterAll, afterEach, beforeEach, expect, onTestFinished, test } from "vitest";
import { findBrowser, launchBrowser } from "../../../harness/browser.ts";
import { live } from "../../../../src/classes/live/index.ts";
import { startCluster } from "../../../../src/tools/local/testing.ts";
import { projectPath } from "../../../harness/source-tree.ts";
import { patience } from "../patience.ts";

interface Order {
  readonly id: string;
  readonly seat: string;
  readonly buyer: string;
  readonly state: string;
}

/** The order that each idempotency key has charged. */
const charges = new Map<unknown, string>();
/** The card of each request to the provider. */
const attempts: string[] = [];

const provider = createServer((request, response) => {
  void json(request).then((body) => {
    const { order, card } = body as { order: string; card: string };
    const key = request.headers["idempotency-key"] ?? crypto.randomUUID();
    attempts.push(card);
    if (request.headers.authorization !== "Bearer mock") return response.writeHead(401).end();
    if (card === "declined") return response.writeHead(402).end();
    if (card === "broken") return response.writeHead(500).end();
    const isRepeated = charges.has(key);
    charges.set(key, order);
    // This card is charged, but the first answer is lost.
    return card === "flaky" && !isRepeated ? response.destroy() : response.end();
  });
}).listen(0, "127.0.0.1");
await once(provider, "listening");
const host = `localhost:${(provider.address() as AddressInfo).port}`;

// With the timing for one machine, a rush on a busy machine would cause further elections.
const cluster = await startCluster({
  config: join(projectPath, "docs/examples/tickets/wrangler.toml"),
  vars: { RAFT_PROFILE: "world", PAY_URL: `http://${host}/charges`, RAFT_EFFECT_HOSTS: [host] },
});
const quartet = { binding: "BOX_OFFICE", group: "quartet" };
// On a busy machine, the start of a group and its first election can outlast a call's timeout.
beforeEach(() => Promise.all([cluster.leader({ binding: "RAFT_NODE", group: "default" }), cluster.leader(quartet)]));
afterEach(async () => {
  await cluster.reset();
  charges.clear();
  attempts.length = 0;
});
afterAll(async () => {
  await cluster.stop();
  provider.close();
});

const seats = ["A", "B", "C", "D"].flatMap((row) => [1, 2, 3, 4, 5, 6].map((number) => `${row}${number}`));
let visitors = 0;

/** Each request comes from a new address, unless it names one. */
async function buy(
  buyer: string,
  seat: string,
  { card = "good", event = "quartet", address = `2001:db8:${(visitors += 1)}::1` } = {},
): Promise<Partial<Order> & { status: number; error?: string }> {
  const response = await cluster.fetch(`/events/${event}/orders`, {
    method: "POST",
    headers: { "cf-connecting-ip": address },
    body: JSON.stringify({ seat, buyer, card }),
  });
  return { status: response.status, ...(await response.json<object>()) };
}

/** The orders that a new page gets. */
async function orders(): Promise<Order[]> {
  const { promise, resolve } = Promise.withResolvers<Order[]>();
  const page = live<Order[]>(new URL("/events/quartet/live", cluster.url), { onState: resolve });
  return await promise.finally(() => page.close());
}

const states = async () => (await orders()).map(({ seat, buyer, state }) => `${seat} ${buyer} ${state}`);

test("a rush sells each seat once and charges each order once, although the leader crashes and answers are lost", async () => {
  const rush = [...seats, ...seats].map((seat, at) => buy(`fan${at}`, seat, { card: "flaky" }));
  const crash = async () => {
    await expect.poll(() => charges.size, patience).toBeGreaterThan(0);
    await cluster.stopLeader(quartet);
  };
  const [results] = await Promise.all([Promise.all(rush), crash()]);
  const sold = results.filter(({ status }) => status !== 409);
  expect(sold.map(({ seat, status }) => `${seat} ${status}`).toSorted()).toEqual(seats.map((seat) => `${seat} 202`));
  await expect.poll(states, patience).toEqual(sold.map(({ seat, buyer }) => `${seat} ${buyer} paid`).toSorted());
  expect([...charges.values()].toSorted()).toEqual(sold.map(({ id = "" }) => id).toSorted());
  expect(attempts.length).toBeGreaterThanOrEqual(2 * seats.length);
});

test("a double click makes one order, and a buyer gets two seats of each event", async () => {
  const [first, second] = await Promise.all([buy("ada", "B1"), buy("ada", "B1")]);
  expect(second).toMatchObject({ status: 202, id: first.id });
  const more = await Promise.all(["B2", "B3", "B4"].map((seat) => buy("ada", seat)));
  expect(more.map(({ status }) => status).toSorted((a, b) => a - b)).toEqual([202, 409, 409]);
  expect(await buy("ada", "C1", { event: "trio" })).toMatchObject({ status: 202 });
  await expect.poll(() => charges.size, patience).toBe(3);
});

test("a declined payment frees its seat", async () => {
  await buy("ada", "A1", { card: "declined" });
  await expect.poll(states, patience).toEqual(["A1 ada declined"]);
  const { id } = await buy("bob", "A1");
  await expect.poll(states, patience).toEqual(["A1 bob paid"]);
  expect([...charges.values()]).toEqual([id]);
});

test("a payment that keeps failing holds up no other, and keeps its seat when it is given up", async () => {
  await buy("ada", "A1", { card: "broken" });
  await expect.poll(() => attempts, patience).toContain("broken");
  await buy("bob", "A2");
  await expect.poll(states, patience).toEqual(["A1 ada paying", "A2 bob paid"]);
  await cluster.advance(2 * 3_600_000);
  await expect.poll(states, patience).toEqual(["A1 ada unknown", "A2 bob paid"]);
  expect(await buy("eve", "A1")).toEqual({ status: 409, error: "This seat is taken." });
});

test("a flag closes the sales of one event within two seconds", async () => {
  expect(await buy("ada", "A1")).toMatchObject({ status: 202 });
  await cluster.connect().put("closed/quartet", "true");
  await cluster.advance(2000);
  expect(await buy("bob", "A2")).toEqual({ status: 403, error: "Sales are closed." });
  expect(await buy("bob", "A2", { event: "trio" })).toMatchObject({ status: 202 });
  expect(await orders()).toMatchObject([{ seat: "A1" }]);
});

test("the eleventh request of a minute from one address is refused", async () => {
  const address = "192.0.2.1";
  const results = await Promise.all(seats.slice(0, 11).map((seat) => buy(`bot ${seat}`, seat, { address })));
  expect(results.filter(({ status }) => status !== 202)).toMatchObject([{ status: 429 }]);
  expect(await orders()).toHaveLength(10);
  expect(await buy("ada", "D1")).toMatchObject({ status: 202 });
});

test("an unknown event, an unknown seat and an empty name are refused", async () => {
  const results = [await buy("ada", "A1", { event: "solo" }), await buy("ada", "Z9"), await buy("", "A1")];
  expect(results.map(({ status }) => status)).toEqual([404, 400, 400]);
  expect(await orders()).toEqual([]);
});

test.skipIf(findBrowser() === undefined)(
  "the page shows names as text, and follows the payments through a stopped leader and a deploy",
  async () => {
    const browser = await launchBrowser();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    const shown = (selector: string) => page.locator(selector).allTextContents();
    await buy("<b>Eve</b>", "A1");
    await page.goto(cluster.url);
    await expect.poll(() => shown("li"), patience).toEqual(["A1 · <b>Eve</b> · paid"]);
    expect(await shown("#seats :disabled")).toEqual(["A1"]);

    await cluster.stopLeader(quartet);
    await page.getByLabel("Card").selectOption("declined");
    await page.getByRole("button", { name: "B2" }).click();
    await expect.poll(() => shown("li"), patience).toContain("B2 · Ada · declined");
    expect(await shown(".mine")).toEqual([]);

    await cluster.restart();
    await page.getByLabel("Card").selectOption("good");
    await page.getByRole("button", { name: "B2" }).click();
    await expect.poll(() => shown("li"), patience).toContain("B2 · Ada · paid");
    expect(await shown(".mine")).toEqual(["B2"]);
  },
);
