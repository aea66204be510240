/** Tests the memory of the entries that leaders in one isolate have in flight. */

import { expect, test } from "vitest";
import { MemoryBudget } from "../../../src/support/memory/memory.ts";
import { SnapshotGroup, words } from "../snapshot-group.ts";

test("a leader that is short of memory sends little to a silent peer, which catches up later", () => {
  const memory = new MemoryBudget(100_000);
  const group = new SnapshotGroup(undefined, { keepEntries: 50, keepBytes: 1_000_000 }, { memory });
  group.elect("n1");
  group.delivery = ({ to }) => (to === "n3" ? "lost" : undefined);
  group.write("n1", ...words("x".repeat(70_000), 6));
  expect(group.node("n1").running.raft.leadership?.peers.get("n3")?.inflightBytes).toBeLessThan(80_000);
  expect(memory.usedBytes("appends")).toBeGreaterThan(140_000);
  group.delivery = () => undefined;
  group.pass(200);
  expect(group.node("n3").words().split(" ")).toHaveLength(6);
  expect(memory.usedBytes("appends")).toBe(0);
});
