/** Tests on generated cases that promised work is done or listed, under faults, restores and a change of release. */

import { expect, test } from "vitest";
import { loadReplicated, previousRelease } from "../../../releases/nodes.ts";
import { Random } from "../../core/random.ts";
import { extent, isLong } from "../../../harness/extent.ts";
import { hour, minute, play } from "../world.ts";
import { charge, Shop, shopOn, Shops, telling } from "./shops.ts";

const FormerShop = shopOn(await loadReplicated(previousRelease));
const seedsUpTo = (count: number): number[] => Array.from({ length: isLong ? 20 * count : count }, (_, at) => at + 1);

/** How the provider responds to an order, by the time since the first request for it. */
const receivers = {
  good: () => ({}),
  hiccup: (ms) => (ms < 20 * minute ? { status: 500 } : {}),
  down: (ms) => (ms < 70 * minute ? { status: 503 } : {}),
  busy: (ms) => (ms < 80 * minute ? { status: 429, headers: { "retry-after": "2700" } } : {}),
  erring: () => ({ status: 500 }),
  refusing: () => ({ status: 422 }),
} satisfies Record<string, (ms: number) => ResponseInit>;

test.each(seedsUpTo(2))("each effect is delivered in the order of its lane, or is listed (seed %i)", (seed) =>
  play(new Shops(), async (world) => {
    const random = new Random(seed, "orders");
    const orders = Array.from({ length: 7 }, (_, at) => ({
      name: `o${at}`,
      lane: [undefined, "a", "b", 7][random.below(4)],
      receiver: random.pick(Object.keys(receivers)) as keyof typeof receivers,
      hasThen: random.below(3) === 0,
    }));
    const firstMs = new Map<string, number>();
    world.respond = (order) => {
      const { receiver = "good" } = orders.find(({ name }) => name === order) ?? {};
      return receivers[receiver](world.nowMs - firstMs.getOrInsert(order, world.nowMs));
    };
    const effects = orders.map(({ name, lane, hasThen }) => charge(name, { lane, ...(hasThen && telling(name)) }));
    const ids = await world.shop((shop) => shop.ask(...effects));
    for (
      let listed = await world.work();
      listed.some(({ state }) => state !== "set_aside");
      listed = await world.work()
    ) {
      expect(world.nowMs).toBeLessThan(24 * hour);
      await world.sleep(47 * minute);
      if (random.below(3) === 0) await world.deploy();
      const [items, summary] = [await world.work({ limit: 2 }), await world.summary()];
      const count = (state: string): number => items.filter((one) => one.state === state).length;
      const waiting = items.reduce((sum, one) => sum + (one.state === "failing" ? one.behind : 0), 0);
      const sinceMs = Math.min(...items.map((one) => one.failingSinceMs ?? Infinity));
      const expected = { failing: count("failing"), setAside: count("set_aside"), waiting, sinceMs };
      expect(summary ?? { failing: 0, setAside: 0, waiting: 0, sinceMs: Infinity }).toMatchObject(expected);
      expect(summary === undefined).toBe(sinceMs === Infinity);
    }
    const [aside, notes] = [await world.work({ failing: true }), await world.shop((shop) => shop.notes())];
    for (const [at, { name, lane, receiver, hasThen }] of orders.entries()) {
      const isRejected = receiver === "erring" || receiver === "refusing";
      const isPaid = hasThen ? receiver === "good" || receiver === "hiccup" : !isRejected;
      expect([name, world.paid.has(name)]).toEqual([name, isPaid]);
      expect(aside.some(({ id }) => id === ids[at])).toBe(isRejected && !hasThen);
      const result = isPaid || receiver === "refusing" ? "ok" : "The effect was abandoned";
      const own = notes.filter((note) => note.startsWith(name));
      expect(own.map((note) => note.includes(result))).toEqual(hasThen ? [true] : []);
      const inLane = world.requests.filter(({ order }) => orders[Number(order.slice(1))]?.lane === lane);
      expect(inLane.map(({ order }) => order)).toEqual(inLane.map(({ order }) => order).toSorted());
      const early = inLane.filter(({ atMs }, position) => {
        const earlier = inLane[position - 1];
        return earlier?.response.status === 429 && atMs < earlier.atMs + 2_700_000;
      });
      expect(early).toEqual([]);
      // No lane waits for another.
      expect(inLane[0]?.atMs).toBeLessThan(minute);
    }
    world.respond = () => ({});
    const retry = () => world.shop((shop) => shop.$admin.retryWork({ target: "fetch https://pay.example.com" }));
    expect([await retry(), await retry()]).toEqual([{ count: aside.length }, { count: 0 }]);
    await world.sleep(minute);
    expect(orders.filter(({ name, hasThen }) => !hasThen && !world.paid.has(name))).toEqual([]);
    expect([await world.work(), await world.summary()]).toEqual([[], undefined]);
    expect(world.object("gig/n1").sql.exec("SELECT * FROM replicated_targets").toArray()).toEqual([]);
  }),
);

test.each(seedsUpTo(1))("nodes of both releases agree, and lose no work (seed %i)", (seed) =>
  play(new Shops(FormerShop), async (world) => {
    const random = new Random(seed, "releases");
    world.respond = (order) => ({ status: order === "aside" ? 404 : 503 });
    world.isBroken = true;
    await world.shop((shop) => shop.ask(charge("former")));
    await world.shop((shop) => shop.later(1000, "scheduled"));
    world.release(() => Shop);
    const lanes = [
      charge("aside", { lane: 1 }),
      charge("open", { lane: 1 }),
      charge("told", { lane: 2, ...telling("told") }),
    ];
    await world.shop((shop) => shop.ask(...lanes));
    await world.shop((shop) => shop.ringIn(1000));
    await world.sleep(10_000);
    for (let round = 0; round < 5; round += 1) {
      // In the fourth round, 0.10.0 alone gets all results.
      world.release(() => (round !== 3 && random.below(2) === 0 ? Shop : FormerShop));
      if (round === 3) [world.respond, world.isBroken] = [() => ({}), false];
      await world.sleep(round === 3 ? 20 * minute : 3 * minute);
      const rows = ["n1", "n2", "n3"].map((id) =>
        ["effects", "targets", "schedules"].map((table) =>
          world.object(`gig/${id}`).sql.exec(`SELECT * FROM replicated_${table}`).toArray(),
        ),
      );
      expect(rows).toEqual([rows[0], rows[0], rows[0]]);
    }
    world.release(() => Shop);
    await world.sleep(hour);
    expect([...world.paid].toSorted()).toEqual(["former", "open", "told"]);
    expect((await world.shop((shop) => shop.notes())).toSorted()).toEqual(["rang", "scheduled", "told ok"]);
    expect(await world.work()).toMatchObject([{ state: "set_aside", lane: "1" }]);
    expect(await world.summary()).toMatchObject({ failing: 0, setAside: 1 });
    const { nodes } = await world.shop((shop) => shop.$admin.status());
    expect(nodes.map(({ status }) => status?.divergence)).toEqual([undefined, undefined, undefined]);
  }),
);

test("an effect of 0.10.0 that fails until its deadline is set aside, because its limit is unknown", () =>
  play(new Shops(FormerShop), async (world) => {
    world.respond = () => ({ status: 503 });
    await world.shop((shop) => shop.ask(charge("a")));
    await expect(world.work()).rejects.toThrow("still runs 0.10.0");
    await expect(world.shop((shop) => shop.$admin.cancelWork({ all: true }))).rejects.toThrow("still runs 0.10.0");
    world.release(() => Shop);
    await world.sleep(61 * minute);
    expect(await world.work()).toMatchObject([{ state: "set_aside", sinceMs: null }]);
  }));

test.each(["export", "backup", "maintenance"])(
  "lanes, arguments and effects that are set aside survive a restore (%s)",
  (way) =>
    play(new Shops(), async (world) => {
      world.respond = (order) => ({ status: order === "aside" ? 404 : 503 });
      const effects = [
        charge("aside", { lane: "x" }),
        charge("told", { lane: "y", ...telling("told") }),
        charge("plain"),
      ];
      await world.shop((shop) => shop.ask(...effects));
      await world.sleep(5000);
      const shape = async (name: string) =>
        (await world.work({ details: true }, name)).map(({ id, lane, state, sinceMs, error, details }) => {
          return { id, lane, sinceMs, details, aside: state === "set_aside" && error };
        });
      const before = await shape("gig");
      expect(before).toHaveLength(3);
      if (way === "maintenance") world.closeFor("all");
      const exported = way === "export" ? await world.shop((shop) => shop.$admin.export()) : null;
      const restore = async (): Promise<unknown> =>
        exported === null
          ? await world.restore(way === "backup" ? "name=gig&effects=send" : "name=gig")
          : await world.shop((shop) => shop.$admin.restore(exported, { effects: "send" }));
      await world.backUp();
      await world.shop((shop) => shop.$admin.delete());
      // The second one adds nothing.
      await restore();
      await restore();
      world.closeFor("false");
      await world.sleep(10 * minute);
      expect(await shape("gig")).toEqual(before);
      world.respond = () => ({});
      await world.sleep(11 * minute);
      expect([[...world.paid].toSorted(), await world.shop((shop) => shop.notes())]).toEqual([
        ["plain", "told"],
        ["told ok"],
      ]);
    }),
);

test("payments in lanes of their own finish more than twice as fast as under 0.10.0, without an election", async () => {
  const count = extent({ share: 60, all: 1000 });
  const durationMs = (nodeClass: unknown): Promise<number> =>
    play(new Shops(nodeClass), async (world) => {
      world.respond = () => new Promise((resolve) => setTimeout(() => resolve({}), 300));
      await world.shop((shop) => shop.notes());
      const term = async () =>
        (await world.shop((shop) => shop.$admin.status())).nodes.map(({ status }) => status?.term);
      const [termBefore, startMs] = [await term(), world.nowMs];
      const effects = Array.from({ length: count }, (_, lane) =>
        charge(`o${lane}`, nodeClass === Shop ? { lane } : {}),
      );
      await world.shop((shop) => shop.ask(...effects));
      while (world.paid.size < count && world.nowMs < startMs + 1000 * count) await world.sleep(100);
      expect([await term(), world.requests.length]).toEqual([termBefore, count]);
      return world.nowMs - startMs;
    });
  const [formerMs, presentMs] = [await durationMs(FormerShop), await durationMs(Shop)];
  console.log(
    `${count} payments take ${Math.round(presentMs)} ms in lanes, and ${Math.round(formerMs)} ms under 0.10.0`,
  );
  expect(presentMs).toBeLessThan(formerMs / 2);
});
