/** Locks, permits and `once` in an aged group, under overload and with visitors that leave. */

import { expect, test } from "vitest";
import { isLong } from "../../../harness/extent.ts";
import { holds, type Rush, rush } from "./rush.ts";
import { onStage } from "../stage.ts";
import type { World } from "../world.ts";

async function placesIn({ other }: World): Promise<number> {
  const count = (prefix: string) => other.request(async (raft) => (await raft.list({ prefix })).entries.length);
  return (await count("locks/")) + (await count("_raft/gpu/permits/"));
}

const seconds = isLong ? 60 : 6;
const loads: Rush[] = [
  { slots: 3, waitMs: 0, perSecond: 25, seconds, workMs: 1000 },
  { slots: 1, waitMs: 1000, perSecond: 10, seconds, workMs: 1000 },
  { slots: 2, waitMs: 2000, perSecond: 2, seconds: isLong ? 60 : 30, workMs: 3000, leaving: 0.3 },
  ...(isLong ? [{ slots: 130, waitMs: 0, perSecond: 100, seconds: 6, workMs: 2000 }] : []),
];

test.each(loads)("in a rush, $slots slots stay busy and only the surplus is refused", (load) =>
  onStage({ isAged: true, isolates: 6 }, async (stage) => {
    const { most, busyShare, errors } = await rush(stage, load);
    expect(most).toBeLessThanOrEqual(load.slots);
    expect(busyShare).toBeGreaterThan(0.5);
    expect([...errors]).toEqual(["lock_held"]);
    await stage.sleep(5000);
    expect(await placesIn(stage)).toBe(0);
  }),
);

test.each(Object.entries(holds))("work of %s ends, whenever its visitor leaves", (call, hold) =>
  onStage({ isAged: true }, async (stage) => {
    for (let leavesMs = 1; leavesMs < 1500; leavesMs += 190) {
      const runs = { begun: 0, ended: 0 };
      const work = async (): Promise<void> => {
        runs.begun += 1;
        await stage.sleep(600);
        runs.ended += 1;
      };
      const visit = stage.worker(2).visit((raft) => hold(raft, work, call === "once" ? `${leavesMs}` : "gpu"));
      await stage.sleep(leavesMs);
      visit.leave();
      await stage.sleep(2000);
      if (call === "once") await stage.other.request((raft) => raft.once(`${leavesMs}`, { waitMs: 0 }, work));
      expect({ ...runs, places: await placesIn(stage) }).toEqual({ begun: 1, ended: 1, places: 0 });
    }
  }),
);

test.each([
  ["withLock", 1],
  ["withPermit", 3],
] as const)("a waiter of %s leaves the queue within seconds of its visitor", (call, slots) =>
  onStage({ isAged: true }, async (stage) => {
    const start = (at: number) => stage.worker(at).visit((raft) => holds[call](raft, () => stage.sleep(200_000)));
    for (let slot = 0; slot < slots; slot += 1) start(0);
    await stage.sleep(1000);
    for (const leavesMs of [1, 150, 250, 900, 3000, 30_300]) {
      const visit = start(2);
      await stage.sleep(leavesMs);
      visit.leave();
      await stage.sleep(4000);
      expect(await placesIn(stage), `after ${leavesMs} ms`).toBe(slots);
    }
  }),
);

test("a permit whose key is deleted aborts its work within a second", () =>
  onStage({}, async (stage) => {
    let isAborted = false;
    const held = stage.other.request((raft) =>
      raft.withPermit("gpu", { slots: 3 }, async ({ key, signal }) => {
        await raft.delete(key);
        await stage.sleep(1000);
        isAborted = signal.aborted;
      }),
    );
    await expect(held).rejects.toThrow("lock_not_held");
    expect(isAborted).toBe(true);
  }));

test.each([1000, 30_000])(
  "a caller that has waited %i ms for `once` gets the result soon if its node hangs",
  (waitedMs) =>
    onStage({}, async (stage) => {
      const first = stage
        .worker(0)
        .request((raft) => raft.once("report", () => stage.sleep(waitedMs + 1000).then(() => 1)));
      await stage.sleep(500);
      const second = stage.worker(1).request((raft) => raft.once("report", () => 2));
      await stage.sleep(waitedMs);
      stage.network.faults.set(stage.placeOf("default/n2"), "hanging");
      await first;
      expect(await stage.timed(() => second)).toBeLessThan(5000);
      expect(await second).toBe(1);
    }),
);
