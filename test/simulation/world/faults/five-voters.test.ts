/** Tests watches and stale reads at a group of five voters while two of them hang. */

import { expect, test } from "vitest";
import { seeds } from "../../../harness/extent.ts";
import { begin, served } from "../benchmark/scenes.ts";
import { User } from "../user.ts";
import { inWorld } from "../world.ts";

const regions = ["enam", "weur", "apac", "eeur", "eeur"] as const;
const members = regions.map((locationHint, at) => ({ id: `n${at + 1}`, locationHint, role: "voter" }));
const settings = { map: "B", commitMs: 15, keepLeader: true, vars: { RAFT_MEMBERS: members } } as const;

test.each(seeds({ share: 1, all: 3 }))(
  "a watch goes on to a follower while it looks for a leader that hangs (seed %i)",
  async (seed) => {
    const opened = await inWorld({ ...settings, seed }, async (world) => {
      for (const { id, locationHint } of members) world.regions.set(id, locationHint);
      await begin(world);
      world.network.faults.set("enam", "hanging").set("apac", "hanging");
      return await new User(world, "us").watch();
    });
    expect(served(opened).ms).toBeLessThan(5400);
  },
);

test.each([
  ["a stale read", 3000, (user: User) => user.get("?consistency=stale")],
  ["a stale read with a short timeout", 1500, (user: User) => user.get("?consistency=stale&timeout=2s")],
  ["a read with an index", 3000, (user: User) => user.get("?consistency=stale&min_index=1")],
  ["a watch", 3500, (user: User) => user.watch()],
])("%s waits only once while the two nearest nodes hang", async (_, maxMs, ask) => {
  await inWorld({ ...settings, seed: 1 }, async (world) => {
    for (const { id, locationHint } of members) world.regions.set(id, locationHint);
    const admin = await begin(world);
    served(await admin.ask("POST", "cluster/transfer", { body: '{"to":"n4"}' }));
    const warm = new User(world, "us");
    served(await warm.put());
    await world.sleep(1000);
    world.network.faults.set("enam", "hanging").set("weur", "hanging");
    for (const user of [warm, new User(world, "us")]) expect(served(await ask(user)).ms).toBeLessThan(maxMs);
  });
});
