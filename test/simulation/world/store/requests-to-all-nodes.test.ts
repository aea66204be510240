/** Tests crowds of requests of which each calls all nodes. */

import { expect, test } from "vitest";
import { maxQueuedCalls } from "../../../../src/group/routing/transport/call-window.ts";
import { begin, served } from "../benchmark/scenes.ts";
import { User } from "../user.ts";
import { inWorld } from "../world.ts";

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

test.each(["kv/k?consistency=stale", "watch?key=k"])(
  "a node that hangs gets only a part of a crowd of GET %s, and the others serve all",
  async (path) => {
    await inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true }, async (world) => {
      world.timeline.isTracing = false;
      await begin(world);
      const user = new User(world, "eu");
      const { node: near } = await user.get("?consistency=stale");
      world.network.faults.set("weur", "hanging");
      const deliveryOf = world.network.deliveryOf.bind(world.network);
      let calls = 0;
      world.network.deliveryOf = (passage) => {
        if (/query|subscribe/.test(passage.what) && passage.to.endsWith(`/${near}`)) calls += 1;
        return deliveryOf(passage);
      };
      const crowd = 4 * maxQueuedCalls;
      const answers = await Promise.all(
        Array.from({ length: crowd }, () => (path.startsWith("watch") ? user.watch() : user.ask("GET", path))),
      );
      expect(new Set(answers.map(({ status }) => status))).toEqual(new Set([200]));
      expect(calls).toBeGreaterThanOrEqual(maxQueuedCalls);
      expect(calls).toBeLessThan(2 * maxQueuedCalls);
    });
  },
);
