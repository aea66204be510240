/** Tests concurrent calls of one request to one replicated object. */

import { expect, test } from "vitest";
import { begin, restMs } from "./scenes.ts";
import { cartClass, User } from "./user.ts";
import { inWorld } from "./world.ts";

const regions = ["weur", "enam", "eeur", "apac"] as const;
const members = Array.from({ length: 7 }, (_, at) => ({
  id: `n${at + 1}`,
  locationHint: regions[at % 4]!,
  role: "voter",
}));
const settings = { map: "A", commitMs: 21, keepLeader: true, nodeClass: cartClass } as const;

test.each([1, 2, 5])(
  "twenty calls wake seven voters of which the leader and two others hang, seed %i",
  async (seed) => {
    const errors = await inWorld({ ...settings, seed, vars: { RAFT_MEMBERS: members } }, async (world) => {
      for (const { id, locationHint } of members) world.regions.set(id, locationHint);
      await begin(world);
      await new User(world, "us").addToEach(1);
      const hanging = [...new Set([world.leader("cart0"), "n1", "n2", "n3"])].slice(0, 3);
      await world.sleep(restMs);
      const deliveryOf = world.network.deliveryOf.bind(world.network);
      world.network.deliveryOf = (passage) =>
        hanging.some((id) => (passage.from + passage.to).includes(`/${id}`))
          ? { kind: "lost", noticedAfterMs: null }
          : deliveryOf(passage);
      return await new User(world, "us").addToEach(1, 20);
    });
    expect(errors).toEqual([]);
  },
);
