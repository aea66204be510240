/** Tests the budget of memory: its order, its deadlines, and that work always goes on. */

import * as fc from "fast-check";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { budgetMiB, type MemoryUse, poolRules, slotFloorMiB } from "../../../src/support/memory/memory-pools.ts";
import { type MemoryBudget, type Share, withShare } from "../../../src/support/memory/memory.ts";
import { pause } from "../../../src/support/time/time.ts";
import { useBudget } from "../../harness/use-budget.ts";
import { asRequest, takeInversions } from "../../harness/wait-order.ts";

const uses = Object.keys(poolRules) as MemoryUse[];
let budget: MemoryBudget;

beforeEach(() => {
  vi.useFakeTimers();
  // Bodies may have 500, caches 300, and commands 12.5 in any case.
  budget = useBudget(1000);
});
afterEach(() => void vi.useRealTimers());

function held(use: MemoryUse, bytes: number): Share {
  const share = budget.share(use);
  share.hold(bytes);
  return share;
}

test("the floors of all pools and slots fit into the budget", () => {
  const rules = Object.values(poolRules);
  expect(rules.reduce((sum, { floorMiB }) => sum + floorMiB, 2 * slotFloorMiB)).toBeLessThanOrEqual(budgetMiB);
  expect(rules.filter(({ floorMiB, capMiB }) => floorMiB > capMiB || capMiB > budgetMiB)).toEqual([]);
});

test("apart from deferred calls, pools and slots that fill in any order stay below 128 MB", async () => {
  const all = [...uses.filter((use) => use !== "leftCalls"), "requestSlots", "watchSlots"] as const;
  const property = fc.property(fc.shuffledSubarray([...all], { minLength: all.length }), (order) => {
    budget = useBudget();
    for (const use of order) {
      if (use === "requestSlots") while (budget.requests.enter(500_000) !== null);
      else if (use === "watchSlots") while (budget.watches.enter(500_000) !== null);
      else held(use, Math.max(budget.allowedBytes(use), budget.share(use).allowanceBytes));
    }
    expect(budget.limitBytes - budget.spareBytes).toBeLessThan(128e6);
  });
  await fc.assert(property, { numRuns: 30 });
});

test.each(uses)("%s admits one share when all other pools are full, and a second waits only by policy", async (use) => {
  for (const other of uses) if (other !== use) held(other, 1000);
  const first = budget.share(use);
  expect(await first.take(1000, 0)).toBe(true);
  const second = budget.share(use).take(1000, 100);
  first.release();
  await vi.advanceTimersByTimeAsync(10);
  expect(await second).toBe(poolRules[use].policy === "wait");
});

test("a wait against the ranks is found even if memory is free", async () => {
  const claim = { bytes: 1, waitMs: 100, refused: () => undefined };
  const nest = (outer: MemoryUse, inner: MemoryUse) =>
    asRequest(() => withShare(outer, claim, () => withShare(inner, claim, async () => undefined)));
  await Promise.all([nest("bodies", "commands"), nest("commands", "bodies")]);
  expect(takeInversions()).toEqual([expect.stringContaining("holds commands and may wait for bodies")]);
});

test("a scoped share counts while its work runs, and leaves nothing after a failure or a refusal", async () => {
  const claim = { bytes: 400, waitMs: 100, refused: () => "refused" };
  const fail = (): Promise<string> => pause(60_000).then(() => Promise.reject(new Error("failed")));
  const first = withShare("bodies", claim, fail).catch(String);
  await vi.advanceTimersByTimeAsync(30_000);
  const second = withShare("bodies", claim, fail);
  await vi.advanceTimersByTimeAsync(30_000);
  expect([await first, await second]).toEqual(["Error: failed", "refused"]);
  expect([budget.usedBytes("bodies"), vi.getTimerCount()]).toEqual([0, 0]);
});

test("shares wait in their order, so small ones do not starve a large one", async () => {
  const first = held("bodies", 400);
  const order: number[] = [];
  for (const bytes of [300, 50]) {
    void budget
      .share("bodies")
      .take(bytes, 1000)
      .then(() => order.push(bytes));
  }
  await vi.advanceTimersByTimeAsync(10);
  expect(order).toEqual([]);
  first.release();
  await vi.advanceTimersByTimeAsync(20);
  expect(order).toEqual([300, 50]);
});

test("a share that waits in vain gets nothing, and lets the next one pass", async () => {
  held("bodies", 400);
  const taken = Promise.all([budget.share("bodies").take(300, 100), budget.share("bodies").take(50, 200)]);
  await vi.advanceTimersByTimeAsync(120);
  expect([await taken, budget.usedBytes("bodies")]).toEqual([[false, true], 450]);
});

test("a use that others have crowded out keeps its floor, and one share of any size", () => {
  held("bodies", 500);
  held("unread", 500);
  expect(budget.share("commands").fits(5000)).toBe(true);
  held("commands", 10);
  expect([2, 3].map((bytes) => budget.share("commands").fits(bytes))).toEqual([true, false]);
});

test("a share counts while it is kept, and lapses when the platform has ended its request", async () => {
  held("bodies", 500).keep();
  await vi.advanceTimersByTimeAsync(60_000);
  void budget.share("bodies").take(500, 60_000);
  expect(budget.usedBytes("bodies")).toBe(500);
  // Neither the holder nor the share that waits ever runs again.
  const nowMs = Date.now();
  vi.clearAllTimers().setSystemTime(nowMs);
  const taken = budget.share("bodies").take(400, 10_000);
  await vi.advanceTimersByTimeAsync(6000);
  expect([await taken, budget.usedBytes("bodies")]).toEqual([true, 400]);
});

test("a kept share does not lapse because the clock jumps", async () => {
  held("bodies", 500).keep();
  vi.setSystemTime(Date.now() + 8000);
  const taken = budget.share("bodies").take(400, 2000);
  await vi.advanceTimersByTimeAsync(3000);
  expect([await taken, budget.usedBytes("bodies")]).toEqual([false, 500]);
});

test("a cache may have an equal part, and no more than the others have left", () => {
  const first = held("caches", 250);
  expect([first.allowanceBytes, budget.share("caches").allowanceBytes]).toEqual([300, 50]);
  const second = held("caches", 50);
  expect([first.allowanceBytes, second.allowanceBytes]).toEqual([150, 50]);
});

test("shares that grow while they hold memory all finish, and at most one exceeds the limit", async () => {
  const steps = fc.array(fc.record({ bytes: fc.integer({ min: 1, max: 300 }), workMs: fc.nat(50) }), { maxLength: 3 });
  const property = fc.property(fc.array(steps, { maxLength: 12 }), async (requests) => {
    let peakBytes = 0;
    const run = async (ownSteps: (typeof requests)[number]): Promise<boolean> => {
      const share = budget.share("bodies");
      for (const { bytes, workMs } of ownSteps) {
        if (!(await share.take(share.bytes + bytes, 2000))) return false;
        peakBytes = Math.max(peakBytes, budget.usedBytes("bodies"));
        await pause(workMs);
      }
      share.release();
      return true;
    };
    const finished = Promise.all(requests.map(run));
    await vi.advanceTimersByTimeAsync(10_000);
    expect(await finished).not.toContain(false);
    expect([peakBytes <= 500 + 900, budget.usedBytes("bodies")]).toEqual([true, 0]);
  });
  await fc.assert(property, { numRuns: 30 });
});
