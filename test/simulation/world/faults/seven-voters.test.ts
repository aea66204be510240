/** Tests a bare majority of seven voters beside a leader that is heard now and then. */

import { expect, test } from "vitest";
import { extent, seeds } from "../../../harness/extent.ts";
import type { Region } from "../map.ts";
import { begin, every } from "../benchmark/scenes.ts";
import { User } from "../user.ts";
import { inWorld } from "../world.ts";

const regions = ["enam", "apac", "apac", "weur", "weur", "eeur", "eeur"] as const;
const members = regions.map((locationHint, at) => ({ id: `n${at + 1}`, locationHint, role: "voter" }));
const settings = { map: "B", commitMs: 15, keepLeader: true, vars: { RAFT_MEMBERS: members } } as const;

test.each(seeds({ share: 2, all: 8 }))("a slow leader is replaced while two voters hang (seed %i)", async (seed) => {
  await inWorld({ ...settings, seed }, async (world) => {
    world.timeline.isTracing = false;
    for (const { id, locationHint } of members) world.regions.set(id, locationHint);
    await begin(world);
    world.network.faults.set("enam", "slow").set("apac", "hanging");
    const answers = await every(
      world,
      () => 500,
      30,
      () => new User(world, "eu").put(),
    );
    expect(answers.filter(({ status }) => status >= 300)).toEqual([]);
    expect(world.leaders.get("default")?.filter(({ node }) => node === "n1")).toHaveLength(1);
    expect(world.leader()).not.toBe("n1");
  });
});

test("a crowd of stale reads shares the search for the nodes that hang", async () => {
  await inWorld({ ...settings, seed: 1 }, async (world) => {
    world.timeline.isTracing = false;
    for (const { id, locationHint } of members) world.regions.set(id, locationHint);
    await begin(world);
    world.network.faults.set("weur", "hanging");
    const deliveryOf = world.network.deliveryOf.bind(world.network);
    let statuses = 0;
    world.network.deliveryOf = (passage) => {
      if (passage.what === "/status" && passage.way === "request") statuses += 1;
      return deliveryOf(passage);
    };
    const user = new User(world, "eu");
    const answers = await Promise.all(Array.from({ length: 100 }, () => user.get("?consistency=stale")));
    expect(answers.filter(({ status }) => status !== 200)).toEqual([]);
    expect(statuses).toBeLessThan(answers.length);
  });
});

test("a watch opens while the three nearest voters respond and can't call their leader", async () => {
  await inWorld({ ...settings, seed: 1 }, async (world) => {
    for (const { id, locationHint } of members) world.regions.set(id, locationHint);
    await begin(world);
    const deliveryOf = world.network.deliveryOf.bind(world.network);
    world.network.deliveryOf = (passage) =>
      passage.way === "request" && /\/n[456]$/.test(passage.from)
        ? { kind: "lost", noticedAfterMs: null }
        : deliveryOf(passage);
    const answers = await every(
      world,
      () => 500,
      10,
      () => new User(world, "eu").watch(),
    );
    expect(answers.filter(({ status }) => status !== 200)).toEqual([]);
  });
});

test.each([
  [7, "enam weur apac apac enam weur apac", /n[156]$/],
  [3, "enam enam apac weur eeur", /n1$/],
])(
  "reads with max_staleness pass the resting leader of %i voters in %s while %s hang",
  async (voters, places, hanging) => {
    const nodes = (places.split(" ") as Region[]).map((locationHint, at) => ({
      id: `n${at + 1}`,
      locationHint,
      role: at < voters ? "voter" : "learner",
    }));
    await inWorld({ ...settings, seed: 686, vars: { RAFT_MEMBERS: nodes } }, async (world) => {
      world.timeline.isTracing = false;
      for (const { id, locationHint } of nodes) world.regions.set(id, locationHint);
      await begin(world);
      const user = new User(world, "eu");
      await user.put();
      await world.sleep(50_000);
      expect(world.leader()).toBe("n1");
      const deliveryOf = world.network.deliveryOf.bind(world.network);
      world.network.deliveryOf = (passage) =>
        hanging.test(passage.to) || hanging.test(passage.from)
          ? { kind: "lost", noticedAfterMs: null }
          : deliveryOf(passage);
      const startMs = world.nowMs;
      const answers = await Promise.all([1, 2].map(() => user.get("?consistency=stale&max_staleness=5s")));
      expect(answers.map(({ status }) => status)).toEqual([200, 200]);
      expect(world.nowMs - startMs).toBeLessThan(6000);
    });
  },
);

test("large writes reach a distant majority while three voters hang", async () => {
  await inWorld({ ...settings, seed: 1 }, async (world) => {
    world.timeline.isTracing = false;
    const places: Region[] = ["enam", "apac", "apac", "apac", "weur", "weur", "weur"];
    for (const [at, place] of places.entries()) world.regions.set(`n${at + 1}`, place);
    await begin(world);
    world.network.hasSizes = true;
    world.network.faults.set("weur", "hanging");
    const user = new User(world, "us");
    const put = () => user.ask("PUT", "kv/large", { body: "v".repeat(1_000_000) });
    for (let burst = 0; burst < extent({ share: 2, all: 4 }); burst += 1) {
      const answers = await Promise.all(Array.from({ length: 6 }, put));
      expect(answers.filter(({ status }) => status >= 300)).toEqual([]);
    }
  });
});
