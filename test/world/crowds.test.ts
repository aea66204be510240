/** Tests crowds of requests of which each calls all nodes. */

import { expect, test } from "vitest";
import { begin, served } from "./scenes.ts";
import { User } from "./user.ts";
import { inWorld } from "./world.ts";

test.each(["metrics", "cluster", "readyz", "kv/k?node=n9"])(
  "a crowd of GET %s has few calls open, and a write goes on",
  async (path) => {
    await inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true }, async (world) => {
      world.timeline.isTracing = false;
      await begin(world);
      const user = new User(world, "as");
      const deliveryOf = world.network.deliveryOf.bind(world.network);
      let [open, most] = [0, 0];
      world.network.deliveryOf = (passage) => {
        if (/status|metrics/.test(passage.what) && `${passage.from} ${passage.to}`.includes("/n")) {
          open += passage.way === "request" ? 1 : -1;
          most = Math.max(most, open);
        }
        return deliveryOf(passage);
      };
      const crowd = Promise.all(Array.from({ length: 1300 }, () => user.ask("GET", path)));
      served(await user.put());
      const statuses = new Set((await crowd).map(({ status }) => status));
      expect(statuses).toEqual(new Set([path.includes("n9") ? 400 : 200, 429]));
      expect(most).toBeLessThan(1000);
    });
  },
);

test("only a part of a crowd of stale reads goes on from a node that hangs", async () => {
  await inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true }, async (world) => {
    world.timeline.isTracing = false;
    await begin(world);
    const user = new User(world, "eu");
    const statuses = async (): Promise<Set<number>> => {
      const answers = await Promise.all(Array.from({ length: 600 }, () => user.get("?consistency=stale")));
      return new Set(answers.map(({ status }) => status));
    };
    world.network.faults.set("weur", "hanging");
    expect(await statuses()).toEqual(new Set([200, 429]));
    expect(await statuses()).toEqual(new Set([200]));
  });
});
