/** Tests the ticket shop of the examples, and with it the five calls over a binding. */

import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, expect, test } from "vitest";
import { startCluster } from "../../src/local/testing.ts";
import { projectPath } from "../support/source-tree.ts";
import { visit } from "../support/visitor.ts";

const cluster = await startCluster({ config: join(projectPath, "docs/examples/tickets/wrangler.toml") });
afterAll(() => cluster.stop());

const put = (path: string): Promise<Response> => cluster.fetch(`/buyers/${path}`, { method: "PUT" });

async function buy(
  buyer: string,
  seat: string,
): Promise<{ buyer: string; seat: string; status: number; text: string }> {
  const response = await put(`${buyer}/seats/${seat}`);
  return { buyer, seat, status: response.status, text: await response.text() };
}

test("each seat is sold once, although the leader crashes during the rush", async () => {
  await cluster.leader();
  let open = 24;
  const rush = Array.from({ length: open }, (_, at) => buy(`fan${at}`, `A${(at % 6) + 1}`).finally(() => (open -= 1)));
  await Promise.race(rush);
  await cluster.stopLeader();
  expect(open).toBeGreaterThan(0);
  const sold = (await Promise.all(rush)).filter(({ status }) => status !== 409);
  expect(sold.map(({ seat, status }) => `${seat} ${status}`).toSorted()).toEqual(
    [1, 2, 3, 4, 5, 6].map((at) => `A${at} 200`),
  );
  expect(await (await cluster.fetch("/seats")).json()).toEqual(
    expect.arrayContaining(sold.map(({ seat, buyer }) => ({ seat, buyer }))),
  );
  expect(await Promise.all(sold.map(({ buyer, seat }) => buy(buyer, seat)))).toEqual(sold);
  await cluster.heal();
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
  const seats = async () => await (await cluster.fetch("/seats")).json<{ seat: string; buyer: string | null }[]>();
  const free = (await seats()).filter(({ buyer }) => buyer === null).map(({ seat }) => seat);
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
  expect(await seats()).toEqual(expect.arrayContaining(sold.map(({ seat, buyer }) => ({ seat, buyer }))));
  expect(await Promise.all(sold.map(({ buyer, seat }) => buy(buyer, seat)))).toEqual(sold);
});
