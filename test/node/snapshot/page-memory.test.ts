/** Tests transfers of snapshots that share the memory of one isolate. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { MemoryBudget } from "../../../src/support/memory/memory.ts";
import { type Event, limits, SnapshotGroup, words } from "../snapshot-group.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["Date"] }));
afterEach(() => void vi.useRealTimers());

/** Groups whose n3 needs a snapshot of this many words, with memory for one page. Pages stay under way until `deliver`. */
function crowd(...sizes: number[]) {
  const memory = new MemoryBudget(100);
  const pages: { group: SnapshotGroup; event: Event }[] = [];
  const groups = sizes.map((size) => {
    const group = new SnapshotGroup(undefined, { maxEntries: 8 }, { memory });
    group.elect("n1");
    group.node("n3").crash();
    group.write("n1", ...words("word", size));
    group.delivery = (event) => {
      if (event.type !== "part" || event.part.page.bytes.length === 0) return undefined;
      pages.push({ group, event });
      return "held";
    };
    group.node("n3").start();
    return group;
  });
  const pass = (durationMs: number): void => {
    for (let passedMs = 0; passedMs < durationMs; passedMs += 50) {
      vi.advanceTimersByTime(50);
      for (const group of groups) group.pass(50);
    }
  };
  const deliver = (): void => {
    for (const { group, event } of pages.splice(0)) group.arrive(event);
  };
  const installed = (): number[] => groups.map((group) => group.node("n3").installed.length);
  return { memory, groups, pages, pass, deliver, installed };
}

test.each([100, 1.5 * limits.cutIdleMs])("transfers take turns and lose no page if others take %d ms", (waitMs) => {
  const { memory, groups, pages, pass, deliver, installed } = crowd(40, 15);
  const seen = new Set<string>();
  for (let round = 0; round < 40 && installed().includes(0); round += 1) {
    pass(150);
    expect(pages.length).toBeLessThanOrEqual(1);
    if (round === 2) memory.share("snapshots").hold(1, waitMs);
    deliver();
    if (round === 2) pass(waitMs);
    seen.add(installed().join());
  }
  pass(100);
  expect([...seen]).toEqual(["0,0", "0,1", "1,1"]);
  for (const group of groups) {
    expect(group.node("n3").words()).toBe(group.node("n1").words());
    expect(group.node("n1").sent).toEqual([true]);
  }
  expect(memory.usedBytes("snapshots")).toBe(0);
});

test("senders that have ended lose their memory and their place in the queue", () => {
  const { groups, pages, pass } = crowd(15, 15, 15);
  pass(150);
  expect(pages).toHaveLength(1);
  for (const group of groups.slice(0, 2)) for (const id of group.ids) group.node(id).crash();
  pass(16_000);
  expect(pages.map(({ group }) => groups.indexOf(group))).toEqual([0, 2]);
});
