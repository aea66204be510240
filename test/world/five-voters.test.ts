/** Tests a watch at a group of five voters while two of them hang. */

import { expect, test } from "vitest";
import { begin, served } from "./scenes.ts";
import { User } from "./user.ts";
import { inWorld } from "./world.ts";

const regions = ["enam", "weur", "apac", "eeur", "eeur"] as const;
const members = regions.map((locationHint, at) => ({ id: `n${at + 1}`, locationHint, role: "voter" }));
const settings = { map: "B", commitMs: 15, keepLeader: true, vars: { RAFT_MEMBERS: members } } as const;

test.each([1, 2, 3])("a watch goes on to a follower while it looks for a leader that hangs (seed %i)", async (seed) => {
  const opened = await inWorld({ ...settings, seed }, async (world) => {
    for (const { id, locationHint } of members) world.regions.set(id, locationHint);
    await begin(world);
    world.network.faults.set("enam", "hanging").set("apac", "hanging");
    return await new User(world, "us").watch();
  });
  expect(served(opened).ms).toBeLessThan(5400);
});
