/** Tests a slow route between two voters, each of which finds the other sick. */

import { expect, test } from "vitest";
import { begin } from "../benchmark/scenes.ts";
import { User } from "../user.ts";
import { inWorld } from "../world.ts";

test.each([
  [0, [["n1", "n3"]]],
  // Chance decides whether the third voter takes over.
  [
    0.075,
    [
      ["n1", "n3"],
      ["n1", "n3", "n2"],
    ],
  ],
])(
  "the leadership does not move back in five minutes of writes from far away, if %d of the other calls are slow",
  async (share, expected) => {
    const leaders = await inWorld({ seed: 0, map: "A", commitMs: 80, keepLeader: true }, async (world) => {
      world.timeline.isTracing = false;
      await begin(world);
      await world.sleep(700_000);
      const deliveryOf = world.network.deliveryOf.bind(world.network);
      world.network.deliveryOf = (passage) => {
        const delivery = deliveryOf(passage);
        const isBetween = (nodes: RegExp): boolean => nodes.test(passage.from) && nodes.test(passage.to);
        const isSlow = isBetween(/n[13]$/) || (isBetween(/n\d$/) && world.random.next() < share);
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
    expect(leaders).toBeOneOf(expected);
  },
);
