/** Tests a call of a class whose constructor throws until the next deploy. */

import { expect, test } from "vitest";
import { served } from "../benchmark/scenes.ts";
import { cartClass, User } from "../user.ts";
import { inWorld } from "../world.ts";

test("a call that has reported the error of the constructor takes no effect after the next deploy", async () => {
  const settings = { seed: 1, map: "A", commitMs: 15, keepLeader: true, nodeClass: cartClass } as const;
  const rows = await inWorld(settings, async (world) => {
    let isBroken = true;
    const envOf = world.envOf.bind(world);
    world.envOf = (from) => {
      const env = envOf(from);
      const getByName = env.RAFT_NODE.getByName.bind(env.RAFT_NODE);
      const broken = { fetch: () => Promise.reject(Object.assign(new Error("typo"), { remote: true })) };
      Object.assign(env.RAFT_NODE, {
        getByName: (...inputs: Parameters<typeof getByName>) => (isBroken ? broken : getByName(...inputs)),
      });
      return env;
    };
    expect((await new User(world, "eu").add(1)).text).toContain("No node of this object starts");
    isBroken = false;
    served(await new User(world, "eu").add(2));
    await world.sleep(12_000);
    return world.object("cart/n1").sql.exec("SELECT id FROM items").toArray();
  });
  expect(rows).toEqual([{ id: 2 }]);
});
