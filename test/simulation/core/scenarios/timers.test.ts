/** Tests timers of quiescent groups under the real driver, alarm and clock: they fire in time and once. */

import { expect, test } from "vitest";
import type { NodeId } from "../../../../src/raft/entry.ts";
import { calmSettings } from "../settings.ts";
import { Stage } from "../stage.ts";
import { isRing } from "../store/timed-machine.ts";

const { options } = calmSettings(3);
const { electionMaxMs } = options;

interface Resting {
  readonly stage: Stage;
  /** Returns the true time that is left until the timer is due. */
  readonly leftMs: number;
}

/** A quiescent group with a timer, led by `n1`. It has no other alarm. */
async function resting(): Promise<Resting> {
  const stage = await Stage.with(3, "n1", { timers: true, options: { ...options, idleAfterMs: electionMaxMs } });
  while (leftOf(stage) < 5 * electionMaxMs) {
    stage.write("n1");
    await stage.runFor(20);
  }
  await stage.runFor(3 * electionMaxMs);
  expect(stage.ids.map((id) => stage.raft(id).quiescent)).toEqual([true, true, true]);
  return { stage, leftMs: leftOf(stage) };
}

/** Returns how long the leader still waits for its timer; infinite if it has none. */
function leftOf(stage: Stage): number {
  const { instance } = stage.node("n1");
  const timerMs = instance?.timerMs ?? Number.NEGATIVE_INFINITY;
  return timerMs - stage.raft("n1").clusterTime.read(instance?.nowMs ?? 0);
}

/** Returns the indexes of the timer's entries that a node has stored. */
function ringsOf(stage: Stage, id: NodeId): readonly number[] {
  return stage.node(id).image.log.flatMap(({ index, data }) => (isRing(data) ? [index] : []));
}

/** Returns how many timers each node has stored since the group became quiescent. */
function newRings(stage: Stage, before: readonly number[]): readonly number[] {
  return stage.ids.map((id) => ringsOf(stage, id).filter((index) => !before.includes(index)).length);
}

test("the timer of a quiescent group fires in time and in the same term", async () => {
  const { stage, leftMs } = await resting();
  const before = ringsOf(stage, "n1");
  const { term } = stage.raft("n1");
  await stage.runFor(leftMs - 5);
  expect(stage.ids.map((id) => stage.raft(id).quiescent)).toEqual([true, true, true]);
  await stage.runFor(50);
  expect(newRings(stage, before)).toEqual([1, 1, 1]);
  expect(stage.raft("n1")).toMatchObject({ role: "leader", term });
  stage.close();
});

test("hazard-52 the timer of a group fires in time after all its objects were evicted, as their alarms persist", async () => {
  const { stage, leftMs } = await resting();
  const before = ringsOf(stage, "n1");
  for (const id of stage.ids) stage.node(id).crash("evicted", 0, Number.POSITIVE_INFINITY);
  await stage.runFor(leftMs - 5);
  expect(stage.ids.map((id) => stage.node(id).instance)).toEqual([null, null, null]);
  await stage.runFor(100);
  expect(newRings(stage, before)).toEqual([1, 1, 1]);
  expect(stage.leader()?.id).toBe("n1");
  stage.close();
});

test("the timer of a group that has lost its leader fires some election timeouts later, and once", async () => {
  const { stage, leftMs } = await resting();
  const before = ringsOf(stage, "n1");
  for (const id of stage.ids) stage.node(id).crash("evicted", id === "n1" ? Number.POSITIVE_INFINITY : 0);
  await stage.runFor(leftMs + 4 * electionMaxMs);
  expect(newRings(stage, before)).toEqual([0, 0, 0]);
  await stage.runFor(4 * electionMaxMs);
  expect(newRings(stage, before)).toEqual([0, 1, 1]);
  await stage.runFor(100 * electionMaxMs);
  expect(newRings(stage, before)).toEqual([0, 1, 1]);
  stage.close();
});
