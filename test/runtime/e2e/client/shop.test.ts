/** Tests the client over a binding, through the shop in test/runtime/workers/shop/src/worker.ts. */

import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, afterEach, expect, onTestFinished, test } from "vitest";
import { findBrowser, launchBrowser } from "../../../harness/browser.ts";
import { startCluster } from "../../../../src/tools/local/testing.ts";
import { EventReader } from "../../../harness/event-reader.ts";
import { projectPath } from "../../../harness/source-tree.ts";
import { visit } from "../../../harness/visitor.ts";
import { patience } from "../patience.ts";

// With the timing for one machine, a rush on a busy machine would cause further elections.
const cluster = await startCluster({
  config: join(projectPath, "test/runtime/workers/shop/wrangler.toml"),
  vars: { RAFT_PROFILE: "world" },
});
afterEach(() => cluster.heal());
afterAll(() => cluster.stop());

const seats = ["A", "B", "C", "D"].flatMap((row) => [1, 2, 3, 4, 5, 6].map((number) => `${row}${number}`));

const put = (path: string): Promise<Response> => cluster.fetch(`/buyers/${path}`, { method: "PUT" });

async function buy(
  buyer: string,
  seat: string,
): Promise<{ buyer: string; seat: string; status: number; text: string }> {
  const response = await put(`${buyer}/seats/${seat}`);
  return { buyer, seat, status: response.status, text: await response.text() };
}

/** The sold seats that a new page shows. */
async function owners(): Promise<{ seat: unknown; buyer: unknown }[]> {
  const events = new EventReader(await cluster.fetch("/seats"));
  const found = [];
  for (let next = await events.next(); next !== undefined && next.event !== "current"; next = await events.next()) {
    if (next.event === "put") found.push({ seat: next.data["key"], buyer: next.data["value"] });
  }
  await events.cancel();
  return found;
}

test.skipIf(findBrowser() === undefined)(
  "the page stays current through a stopped leader, and reconnects after a deploy",
  async () => {
    const browser = await launchBrowser();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    let connections = 0;
    page.on("response", (response) => {
      if (response.url().endsWith("/seats")) connections += 1;
    });
    const shown = (kind: string) => page.locator(`#seats ${kind}`).allTextContents();
    await buy("early", "D1");
    await page.goto(cluster.url);
    await expect.poll(() => shown(":disabled"), patience).toEqual(["D1"]);

    await cluster.stopLeader();
    await buy("late", "D2");
    await expect.poll(() => shown(":disabled"), patience).toEqual(["D1", "D2"]);
    await page.getByRole("button", { name: "D3" }).click();
    await expect.poll(() => shown(".mine"), patience).toEqual(["D3"]);
    await page.getByText("D3 is yours.").waitFor();
    expect(connections).toBe(1);

    await cluster.restart();
    await cluster.connect().delete("seats/D1");
    await expect.poll(() => shown(":disabled"), patience).toEqual(["D2"]);
    expect(connections).toBeGreaterThan(1);
  },
);

test("each seat is sold once, although the leader crashes during the rush", async () => {
  await cluster.leader();
  let open = 24;
  // The rush could end before the leader stops. So its winners wait for the printer until then.
  const atPrinter = <Result>(work: () => Promise<Result>) =>
    cluster.connect().withPermit("printer", { slots: 3 }, work);
  const begin = async () => {
    const calls = Array.from({ length: open }, (_, at) =>
      buy(`fan${at}`, `A${(at % 6) + 1}`).finally(() => (open -= 1)),
    );
    await Promise.race(calls);
    await cluster.stopLeader();
    expect(open).toBeGreaterThan(0);
    return calls;
  };
  const rush = await atPrinter(() => atPrinter(() => atPrinter(begin)));
  const sold = (await Promise.all(rush)).filter(({ status }) => status !== 409);
  expect(sold.map(({ seat, status }) => `${seat} ${status}`).toSorted()).toEqual(
    [1, 2, 3, 4, 5, 6].map((at) => `A${at} 200`),
  );
  expect(await owners()).toEqual(expect.arrayContaining(sold.map(({ seat, buyer }) => ({ seat, buyer }))));
  expect(await Promise.all(sold.map(({ buyer, seat }) => buy(buyer, seat)))).toEqual(sold);
});

test("a buyer gets two seats, and one ticket for a double click", async () => {
  const [first, second] = await Promise.all([buy("ada", "B1"), buy("ada", "B1")]);
  expect(first).toEqual({ ...second, status: 200 });
  const more = await Promise.all(["B2", "B3", "B4"].map((seat) => buy("ada", seat)));
  expect(more.filter(({ status }) => status === 200)).toHaveLength(1);
});

test("the waiting list has a place for each buyer", async () => {
  const places = await Promise.all(["a", "b", "c"].map(async (buyer) => (await put(`${buyer}/waitlist`)).text()));
  expect(places.toSorted()).toEqual([1, 2, 3].map((place) => JSON.stringify({ place })));
});

test("the eleventh request of a minute is refused, with the time to wait", async () => {
  expect((await put("bot/seats/none")).headers.get("ratelimit")).toBe('"10-in-60s";r=9;t=60');
  const responses = await Promise.all(Array.from({ length: 10 }, () => put("bot/seats/none")));
  const refused = responses.filter(({ status }) => status === 429).map(({ headers }) => Object.fromEntries(headers));
  expect(refused).toMatchObject([{ "ratelimit-policy": '"10-in-60s";q=10;w=60' }]);
  expect(refused[0]?.["ratelimit"]).toBe(`"10-in-60s";r=0;t=${refused[0]?.["retry-after"]}`);
});

test("the shop sells out exactly, although its visitors reload and the leader stops", async () => {
  const taken = new Set((await owners()).map(({ seat }) => seat));
  const free = seats.filter((seat) => !taken.has(seat));
  const rush = [...free, ...free].map(async (seat, at) => {
    const leave = visit(cluster.url, `/buyers/hasty${at}/seats/${seat}`, "PUT");
    await sleep(40 * (at + 1));
    leave();
    return await buy(`hasty${at}`, seat);
  });
  await Promise.race(rush);
  await cluster.stopLeader();
  const sold = (await Promise.all(rush)).filter(({ status }) => status !== 409);
  expect(sold.map(({ seat, status }) => `${seat} ${status}`).toSorted()).toEqual(free.map((seat) => `${seat} 200`));
  expect(await owners()).toEqual(expect.arrayContaining(sold.map(({ seat, buyer }) => ({ seat, buyer }))));
  expect(await Promise.all(sold.map(({ buyer, seat }) => buy(buyer, seat)))).toEqual(sold);
});

test("a flag pauses the sales", async () => {
  await cluster.connect().put("flags/paused", "true");
  await expect.poll(async () => (await buy(crypto.randomUUID(), "A1")).text, patience).toContain("Sales are paused.");
});
