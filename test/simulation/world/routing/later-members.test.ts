/** Tests new isolates, which know only the founders, at a resting group whose members have changed. */

import { expect, test } from "vitest";
import { extent } from "../../../harness/extent.ts";
import { begin, restMs, served } from "../benchmark/scenes.ts";
import { User } from "../user.ts";
import { inWorld } from "../world.ts";

test.each([
  [["enam"], ["n2"], []],
  [["apac", "enam"], [], []],
  [["weur", "eeur"], [], ["n1", "n2"]],
  [["weur", "eeur"], ["n1", "n3"], ["n2"]],
  [["weur"], ["n1"], ["n1", "n2"]],
])(
  "with new voters in %j and without %j, n4 serves and stays while %j hang",
  async (hints, removed, hanging: string[]) => {
    await inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true }, async (world) => {
      world.timeline.isTracing = false;
      const admin = await begin(world);
      const added = hints.map((hint, at) => ({ add: { id: `n${at + 4}`, location_hint: hint } }));
      const body = JSON.stringify({ changes: [...added, ...removed.map((remove) => ({ remove }))] });
      served(await admin.ask("POST", "cluster/members?force=true&timeout=30s", { body }));
      await world.sleep(5000);
      served(await admin.ask("POST", "cluster/transfer", { body: '{"to":"n4"}' }));
      await world.sleep(restMs);
      const before = world.leaders.get("default")!.length;
      const deliveryOf = world.network.deliveryOf.bind(world.network);
      world.network.deliveryOf = (passage) =>
        hanging.some((id) => passage.to === `default/${id}`)
          ? { kind: "lost", noticedAfterMs: null }
          : deliveryOf(passage);
      const query = hanging.length > 0 ? "?timeout=500ms" : "";
      served(await new User(world, "eu").put(`k${query}`));
      await world.sleep(restMs);
      served(await new User(world, "eu").get(query));
      expect(world.leaders.get("default")).toHaveLength(before);
    });
  },
);

test.each([
  ["respond", [], null],
  ["partly hang", ["n1", "n2"], null],
  ["hang", ["n1", "n2", "n3"], null],
  ["fail", ["n1", "n2", "n3"], 100],
])(
  "stale reads and steady writes find a group whose replaced founders %s",
  async (_, lost: string[], noticedAfterMs) => {
    await inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true }, async (world) => {
      world.timeline.isTracing = false;
      const admin = await begin(world);
      for (const at of [1, 2, 3]) {
        served(
          await admin.ask("POST", "cluster/members", { body: JSON.stringify({ id: `m${at}`, location_hint: "weur" }) }),
        );
        await world.sleep(5000);
        served(await admin.ask("DELETE", `cluster/members/n${at}`));
      }
      await world.sleep(restMs);
      const deliveryOf = world.network.deliveryOf.bind(world.network);
      world.network.deliveryOf = (passage) =>
        lost.some((id) => passage.to === `default/${id}`) ? { kind: "lost", noticedAfterMs } : deliveryOf(passage);
      expect(await new User(world, "eu").get("?consistency=stale&timeout=6s")).toMatchObject({
        status: 200,
        node: "m1",
      });
      expect(await new User(world, "eu").get("?consistency=stale&node=m3")).toMatchObject({ status: 200, node: "m3" });
      const [user, puts] = [new User(world, "us"), [] as Promise<unknown>[]];
      for (let count = 0; count < 80; count += 1) {
        puts.push(user.put(count < 40 ? "k" : "k?timeout=1s").then(({ status }) => status));
        await world.sleep(100);
      }
      expect(new Set(await Promise.all(puts))).toEqual(new Set([200]));
    });
  },
);

test.each([
  [5, /n[13]$/],
  [7, /n[123]$/],
])("a group that has grown to %i voters opens a watch while the founders %s hang", async (voters, hanging) => {
  await inWorld({ seed: 3, map: "A", commitMs: 21, keepLeader: true }, async (world) => {
    world.timeline.isTracing = false;
    const admin = await begin(world);
    for (const [at, region] of (["weur", "enam", "eeur", "apac"] as const).slice(0, voters - 3).entries()) {
      const id = `n${at + 4}`;
      world.regions.set(id, region);
      served(await admin.ask("POST", "cluster/members", { body: JSON.stringify({ id, location_hint: region }) }));
      await world.sleep(3000);
    }
    served(await admin.ask("POST", "cluster/transfer", { body: '{"to":"n5"}' }));
    await world.sleep(5000);
    const deliveryOf = world.network.deliveryOf.bind(world.network);
    world.network.deliveryOf = (passage) =>
      hanging.test(passage.to) || hanging.test(passage.from)
        ? { kind: "lost", noticedAfterMs: null }
        : deliveryOf(passage);
    served(await admin.put());
    await world.sleep(90_000);
    const startMs = world.nowMs;
    served(await new User(world, "as").watch());
    expect(world.nowMs - startMs).toBeLessThan(6000);
  });
});

test("a follower's read wakes a leader that went to rest beside a hanging node", async () => {
  await inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true }, async (world) => {
    const user = await begin(world);
    const [hanging, follower] = ["n1", "n2", "n3"].filter((id) => id !== world.leader());
    const deliveryOf = world.network.deliveryOf.bind(world.network);
    world.network.deliveryOf = (passage) =>
      [passage.to, passage.from].includes(`default/${hanging}`)
        ? { kind: "lost", noticedAfterMs: null }
        : deliveryOf(passage);
    served(await user.put());
    await world.sleep(90_000);
    const startMs = world.nowMs;
    served(await new User(world, "eu").get(`?node=${follower}`));
    expect(world.nowMs - startMs).toBeLessThan(1500);
  });
});

test.each([
  ["is cut off from its peers", ""],
  ["hangs", "&node=n4"],
])("a read near a learner gets a resting leader replaced that %s", async (fault, more) => {
  await inWorld({ seed: 1, map: "A", commitMs: 21, keepLeader: true }, async (world) => {
    world.timeline.isTracing = false;
    world.regions.set("n4", "apac");
    const body = JSON.stringify({ id: "n4", location_hint: "apac", role: "learner" });
    served(await (await begin(world)).ask("POST", "cluster/members", { body }));
    const user = new User(world, "as");
    served(await user.ask("GET", "cluster"));
    await world.sleep(restMs);
    const [leader, deliveryOf] = [`default/${world.leader()}`, world.network.deliveryOf.bind(world.network)];
    world.network.deliveryOf = (passage) => {
      const ends = [passage.from, passage.to];
      const isLost = ends.includes(leader) && (fault === "hangs" || ends.every((end) => end.startsWith("default/")));
      return isLost ? { kind: "lost", noticedAfterMs: null } : deliveryOf(passage);
    };
    expect(await user.listRecent("5s", more)).toMatchObject({ status: 200 });
  });
});

test("a second new member is not refused while the leader promotes the first", async () => {
  for (let gapMs = 0; gapMs <= 700; gapMs += 700 / extent({ share: 7, all: 20 })) {
    await inWorld({ seed: 1, map: "A", commitMs: 21, keepLeader: true }, async (world) => {
      world.timeline.isTracing = false;
      const admin = await begin(world);
      for (const [id, region] of [
        ["n4", "apac"],
        ["n5", "weur"],
      ] as const) {
        world.regions.set(id, region);
        const body = JSON.stringify({ id, location_hint: region });
        expect(await admin.ask("POST", "cluster/members", { body })).toMatchObject({ status: 200 });
        await world.sleep(gapMs);
      }
    });
  }
});
