/** Tests that a restart loses the writes that are not confirmed yet, and what that costs a caller. */

import { expect, test } from "vitest";
import { presets } from "../../../../src/tools/config/defaults.ts";
import { begin, served, warm } from "../benchmark/scenes.ts";
import { inProject, inWorld, usualSettings, type World } from "../world.ts";

const { commitMs } = usualSettings;
const lastIndexes = (world: World): number[] => ["n1", "n2", "n3"].map((node) => world.object(node).lastIndex);

/** Resolves within a millisecond after the node has written another entry. */
async function nextEntryOf(world: World, node: string): Promise<void> {
  const object = world.object(node);
  for (const before = object.lastIndex; object.lastIndex === before;) await world.sleep(1);
}

test.each([
  ["loses an entry and its acknowledgment before the write is confirmed", commitMs - 2, false],
  ["keeps an entry and its acknowledgment once the write is confirmed", commitMs, true],
])("a restart %s", (_, afterMs, isKept) =>
  inWorld(usualSettings, async (world) => {
    const user = await begin(world);
    const follower = world.object("n3");
    const rows = () => follower.sql.exec("SELECT * FROM raft_log").toArray();
    const [before, index] = [rows(), follower.lastIndex];
    const put = user.put();
    await nextEntryOf(world, "n3");
    const written = rows();
    await world.sleep(afterMs);
    follower.suspend();
    expect(follower.lastIndex).toBe(isKept ? index + 1 : index);
    expect(rows()).toEqual(isKept ? written : before);
    // Without that acknowledgment, the leader needs the one of the far node.
    expect(served(await put).ms > world.routeMs("default/n1", "default/n2")).toBe(!isKept);
  }),
);

test("a leader that restarts without the entry that its followers have is replaced within 600 ms", () =>
  inWorld(usualSettings, async (world) => {
    await begin(world);
    const user = await warm(world, "eu");
    for (const _ of [1, 2, 3]) await user.put().then(() => world.sleep(300));
    const index = world.object("n1").lastIndex;
    const put = user.put("k", { "idempotency-key": "once" });
    await nextEntryOf(world, "n1");
    world.object("n1").crash();
    await world.sleep(45);
    expect(lastIndexes(world)).toEqual([index, index + 1, index + 1]);
    expect(served(await put).ms).toBeLessThan(600);
  }));

test("each leader that restarts two seconds after its election is replaced within 600 ms", () =>
  inWorld(usualSettings, async (world) => {
    const user = await begin(world);
    for (const _ of [1, 2, 3, 4, 5]) {
      for (let count = 0; count < 6; count += 1) await user.put().then(() => world.sleep(300));
      world.object(world.leader()!).crash();
      expect(served(await user.put()).ms).toBeLessThan(600);
    }
  }));

test.each(["n2", "n4"])("five voters elect within 2 s when %s restarts after all followers but n1", (to) =>
  inProject({ layout: presets.world }, async (project) => {
    const caller = project.caller("weur");
    const put = () =>
      project.ask(caller, "PUT", "kv/k", { body: "v", headers: { "idempotency-key": `at.${project.nowMs}` } });
    await put();
    await project.sleep(6000);
    for (const next of ["n1", to]) await project.ask(caller, "POST", "cluster/transfer", { body: `{"to":"${next}"}` });
    // Only n1 then knows that the leader is new, and denies its pre-vote.
    for (const node of ["n2", "n3", "n4", "n5"]) if (node !== to) project.object(node).crash();
    for (const _ of [1, 2, 3]) await put().then(() => project.sleep(250));
    project.object(to).crash();
    const { status, ms } = await put();
    expect(status).toBe(200);
    expect(ms).toBeLessThan(2000);
  }),
);
