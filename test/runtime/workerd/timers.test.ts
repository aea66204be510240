/** Tests timers of the state machine on real nodes: the alarms of the platform fire each of them once. */

import { abortAllDurableObjects, runInDurableObject } from "cloudflare:test";
import { afterEach, describe, expect, test } from "vitest";
import { faults } from "./faults.ts";
import { type Ring, TimerGroup } from "./timer-node.ts";
import { calm, eventually } from "./test-group.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

async function rang(group: TimerGroup): Promise<readonly Ring[]> {
  const [first = [], ...others] = await eventually("a timer command on each node", async () => {
    const rings = await Promise.all(group.ids.map((id) => group.rings(id)));
    return rings.every(({ length }) => length > 0) ? rings : null;
  });
  for (const rings of others) expect(rings).toEqual(first);
  return first;
}

describe("a quiescent group with a timer", () => {
  test("has an alarm for it on each node, and the leader's comes first", async () => {
    const group = new TimerGroup();
    const leader = await group.leader();
    const dueMs = await group.set(leader.id, 3_600_000);
    await group.idle();
    const [first = 0, ...others] = await eventually("an alarm for the timer alone", async () => {
      const ids = [leader.id, ...group.followers(leader)];
      const alarms = await Promise.all(ids.map(async (id) => (await group.alarm(id)) ?? 0));
      return alarms.every((alarmMs) => alarmMs > dueMs - calm.electionMinMs) ? alarms : null;
    });
    expect(first).toBeLessThan(Date.now() + 3_600_000 + calm.electionMinMs);
    for (const alarmMs of others) expect(alarmMs).toBeGreaterThan(first);
  });

  test.each([
    ["in memory", () => Promise.resolve()],
    ["ended", () => abortAllDurableObjects()],
  ])("handles it once without a request while its objects are %s, and is quiescent again", async (_, end) => {
    const group = new TimerGroup();
    const leader = await group.leader();
    const dueMs = await group.set(leader.id, 1500);
    await group.idle();
    await end();
    // Any call would start the node, and a look at its table does not.
    await eventually("a timer command", () =>
      runInDurableObject(
        group.stub(leader.id),
        (__, { storage }) => storage.sql.exec("SELECT 1 FROM rings").toArray()[0] ?? null,
      ),
    );
    await group.idle();
    await group.withoutAlarms();
    expect(await rang(group)).toMatchObject([{ timers: [dueMs] }]);
  });
});

test("a timer is neither lost nor repeated when leaders end at about its time", async () => {
  const group = new TimerGroup();
  const timers: number[] = [];
  for (let round = 0; round < 4; round += 1) {
    const { id } = await group.leader();
    const dueMs = await group.set(id, 400);
    timers.push(dueMs);
    // The rounds end the leader before the command is proposed, committed, applied, or known to be.
    await scheduler.wait(dueMs - Date.now() + 4 * round - 4);
    await group.abort(id);
    await group.leader();
    await eventually(`ring ${round + 1}`, async () => {
      const rings = await Promise.all(group.ids.map((each) => group.rings(each)));
      return rings.every((list) => list.flatMap((ring) => ring.timers).includes(dueMs)) ? true : null;
    });
  }
  const rings = await rang(group);
  expect(rings.flatMap((ring) => ring.timers)).toEqual(timers);
  for (const { timeMs, timers: due } of rings) for (const dueMs of due) expect(timeMs).toBeGreaterThanOrEqual(dueMs);
});
