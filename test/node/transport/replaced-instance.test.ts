/** Tests a replaced instance, which still gets the responses to its calls: no majority may count its votes. */

import { expect, test } from "vitest";
import type { NodeId } from "../../../src/raft/entry.ts";
import { Stage } from "../../simulation/core/stage.ts";

/** Opens or blocks the connections between two nodes, in both directions. */
function block(stage: Stage, one: NodeId, other: NodeId, blocked: boolean): void {
  stage.setup.network.line(one, other).blocked = blocked;
  stage.setup.network.line(other, one).blocked = blocked;
}

test("a replaced leader does not confirm a follower's read", async () => {
  let tried = 0;
  for (let seed = 1; seed <= 40; seed += 1) {
    const stage = await Stage.with(3, "n1", { seed });
    const { network, world } = stage.setup;
    const before = stage.write("n1");
    await stage.until(() => before.outcome !== null, 500);
    await stage.runFor(60);
    // n2 hears from no node; n3 hears from n1 alone.
    block(stage, "n1", "n2", true);
    block(stage, "n2", "n3", true);
    await stage.runFor(200);
    if (stage.leader()?.id !== "n1") continue;
    // A heartbeat of n1 is on its way to n3 while n1 is replaced.
    network.line("n1", "n3").cloggedUntilMs = world.nowMs + 130;
    await stage.runFor(55);
    stage.node("n1").replace();
    block(stage, "n1", "n2", false);
    if (!(await stage.until(() => stage.node("n2").instance?.driver?.raft.role === "leader", 120))) continue;
    const newer = stage.write("n2");
    await stage.until(() => newer.outcome !== null, 40);
    if (newer.outcome?.done !== true) continue;
    block(stage, "n1", "n2", true);
    const read = stage.read("n3");
    await stage.until(() => read.outcome !== null, 400);
    tried += 1;
    const seenIndex = read.outcome?.done === true ? read.outcome.index : Number.POSITIVE_INFINITY;
    expect(seenIndex, `seed ${seed}`).toBeGreaterThanOrEqual(newer.outcome.index);
    stage.close();
  }
  expect(tried).toBeGreaterThan(5);
});
