/** Tests writes at the beginning and the end of a hang. */

import { expect, test } from "vitest";
import { regionalRecords } from "../../../../src/group/routing/node-client.ts";
import { begin, restMs, served } from "../benchmark/scenes.ts";
import { User } from "../user.ts";
import { inWorld } from "../world.ts";

const settings = { seed: 1, map: "A", commitMs: 15, keepLeader: true } as const;

test.each([4, 14])(
  "a follower that hung for %i s counts for the majority when the other one hangs",
  async (seconds) => {
    const written = await inWorld(settings, async (world) => {
      const user = await begin(world);
      world.network.faults.set("enam", "hanging");
      for (let count = 0; count < 2 * seconds; count += 1) await Promise.all([user.put(), world.sleep(500)]);
      world.network.faults.clear();
      world.network.faults.set("eeur", "hanging");
      return await user.put();
    });
    expect(served(written).ms).toBeLessThan(3000);
  },
);

test("a write that waits for a hanging leader finds its successor after a long election", async () => {
  const written = await inWorld(settings, async (world) => {
    const user = await begin(world);
    world.network.faults.set("weur", "hanging").set("enam", "down");
    const sent = user.put();
    await world.sleep(3000);
    world.network.faults.delete("enam");
    return await sent;
  });
  expect(written.status).toBe(200);
});

test("a write leaves a resting leader that was removed during its hang", async () => {
  const written = await inWorld(settings, async (world) => {
    const user = await begin(world);
    await world.sleep(restMs);
    world.network.faults.set("weur", "hanging");
    const operator = new User(world, "us");
    served(await operator.put());
    served(await operator.ask("DELETE", "cluster/members/n1?force=true"));
    await world.sleep(restMs);
    world.network.faults.clear();
    return await user.put();
  });
  expect(served(written).ms).toBeLessThan(4000);
});

test("a write leaves a leader that hangs after it has answered an earlier one", async () => {
  const written = await inWorld(settings, async (world) => {
    const user = await begin(world);
    const earlier = user.put("earlier");
    await world.sleep(30);
    const sent = user.put();
    served(await earlier);
    world.network.faults.set("weur", "hanging");
    return await sent;
  });
  expect(served(written).ms).toBeLessThan(4000);
});

test("a write leaves a removed leader whose successor is down", async () => {
  const written = await inWorld(settings, async (world) => {
    const operator = await begin(world);
    world.regions.set("n4", "apac");
    served(await operator.ask("POST", "cluster/members?force=true", { body: '{"id":"n4"}' }));
    await world.sleep(restMs);
    world.network.faults.set("weur", "hanging");
    served(await operator.put());
    served(await operator.ask("DELETE", "cluster/members/n1?force=true"));
    await world.sleep(restMs);
    world.network.faults.clear();
    world.network.faults.set(world.placeOf(`default/${world.leader()}`), "down");
    return await new User(world, "eu").put();
  });
  expect(served(written).ms).toBeLessThan(8000);
});

test("a write finds the nodes that have joined since its isolate knew only the leader", async () => {
  const written = await inWorld(settings, async (world) => {
    const operator = await begin(world);
    for (const id of ["n2", "n3"]) served(await operator.ask("DELETE", `cluster/members/${id}?force=true`));
    const user = new User(world, "eu");
    served(await user.put());
    world.regions.set("n4", "enam").set("n5", "eeur");
    for (const id of ["_members", ...regionalRecords.map((record) => record.id)]) world.regions.set(id, "eeur");
    for (const id of ["n4", "n5"]) {
      served(await operator.ask("POST", "cluster/members?force=true", { body: JSON.stringify({ id, promote: true }) }));
    }
    await world.sleep(restMs);
    world.network.faults.set("weur", "hanging");
    return await user.put();
  });
  expect(served(written).ms).toBeLessThan(8000);
});
