/** Tests a slow route between two voters, each of which finds the other sick. */

import { expect, test } from "vitest";
import { begin } from "./scenes.ts";
import { User } from "./user.ts";
import { inWorld } from "./world.ts";

test("the leadership moves once in five minutes of writes from far away", async () => {
  const leaders = await inWorld({ seed: 0, map: "A", commitMs: 80, keepLeader: true }, async (world) => {
    world.timeline.isTracing = false;
    await begin(world);
    await world.sleep(700_000);
    const deliveryOf = world.network.deliveryOf.bind(world.network);
    world.network.deliveryOf = (passage) => {
      const delivery = deliveryOf(passage);
      const isSlow = [passage.from, passage.to].every((end) => /n[13]$/.test(end));
      return isSlow && delivery.kind === "arrives" ? { ...delivery, afterMs: delivery.afterMs + 400 } : delivery;
    };
    const user = new User(world, "as");
    const nodes = [];
    for (let write = 0; write < 25; write += 1) {
      nodes.push((await user.put()).node);
      await world.sleep(12_000);
    }
    return nodes.filter((node, at, all) => node !== all[at - 1]);
  });
  expect(leaders).toEqual(["n1", "n3"]);
});
