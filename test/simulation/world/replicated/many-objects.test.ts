/** Tests one request that calls many replicated objects while a region hangs. */

import { expect, test } from "vitest";
import { cartClass, User } from "../user.ts";
import { inWorld } from "../world.ts";

const settings = { seed: 1, map: "A", commitMs: 21, keepLeader: true, nodeClass: cartClass } as const;

// Simulating 90 nodes takes much processor time.
test.each(["new", "warm"])("a %s isolate reaches 30 objects whose leaders hang", async (isolate) => {
  const errors = await inWorld(settings, async (world) => {
    const warm = new User(world, "eu");
    expect(await warm.addToEach(30)).toEqual([]);
    await world.sleep(3000);
    world.network.faults.set("weur", "hanging");
    return await (isolate === "warm" ? warm : new User(world, "eu")).addToEach(30);
  });
  expect(errors).toEqual([]);
});

test("an isolate that has found all regions silent reaches them when they are back", async () => {
  const counts = await inWorld(settings, async (world) => {
    const user = new User(world, "eu");
    for (const region of world.regions.values()) world.network.faults.set(region, "hanging");
    const during = await user.addToEach(8);
    world.network.faults.clear();
    return [during.length, (await user.addToEach(8)).length];
  });
  expect(counts).toEqual([8, 0]);
});

test("objects that hang hold up no other request of their isolate", async () => {
  const answer = await inWorld(settings, async (world) => {
    const user = new User(world, "eu");
    await user.add(1);
    await world.sleep(2000);
    const deliveryOf = world.network.deliveryOf.bind(world.network);
    world.network.deliveryOf = (passage) =>
      /^cart\d/.test(passage.to) ? { kind: "lost", noticedAfterMs: null } : deliveryOf(passage);
    const [, other] = await Promise.all([user.addToEach(8), world.sleep(2000).then(() => user.add(1))]);
    return other;
  });
  expect([answer.status, answer.ms < 300]).toEqual([200, true]);
});
