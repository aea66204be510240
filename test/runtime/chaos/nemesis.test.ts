/** Tests which faults are drawn, what is recorded of them, and which run alone. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { faults, Nemesis } from "./nemesis.ts";
import type { Arena } from "./fault.ts";
import type { NodeHandle } from "./node-handle.ts";
import { Network } from "./network.ts";
import { Random } from "../../simulation/core/random.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["performance", "setTimeout"] }));
afterEach(() => void vi.useRealTimers());

/** Lets all faults of a run pass in virtual time. */
async function runAll(nemesis: Nemesis): Promise<void> {
  const run = nemesis.run();
  await vi.advanceTimersByTimeAsync(200_000);
  await run;
}

/** Three nodes without clients. The first one leads, and processes die and start at once. */
function arenaOf(lengthMs: number): { readonly arena: Arena; readonly killed: string[] } {
  const killed: string[] = [];
  const untilMs = performance.now() + lengthMs;
  const node = (id: string): NodeHandle =>
    ({
      id,
      kill: () => void killed.push(id),
      start: () => {},
      pause: () => {},
      wake: () => {},
    }) as unknown as NodeHandle;
  const nodes = ["n1", "n2", "n3"].map(node);
  const isOver = (): boolean => performance.now() >= untilMs;
  const arena: Arena = {
    nodes,
    network: new Network(new Random(1), () => null),
    random: new Random(1),
    leader: () => nodes[0],
    acknowledged: () => 0,
    keptEntries: 1,
    snapshots: () => 0,
    call: () => Promise.resolve(null),
    hush: () => {},
    sleep: (ms) => new Promise((done) => setTimeout(done, isOver() ? 0 : ms)),
    isOver,
    tell: () => {},
  };
  return { arena, killed };
}

test("draws only the requested faults, and records whether they had their effect", async () => {
  const { arena, killed } = arenaOf(30_000);
  const nemesis = new Nemesis(arena, 1, ["kill-leader", "isolate-leader"]);
  await runAll(nemesis);
  const names = new Set(nemesis.happened.map(({ name }) => name));
  expect([...names].toSorted((one, other) => one.localeCompare(other))).toEqual(["isolate-leader", "kill-leader"]);
  expect(new Set(killed)).toEqual(new Set(["n1"]));
  for (const { name, reached } of nemesis.happened) expect(reached).toBe(name === "kill-leader");
  const { fromMs, toMs } = nemesis.happened[0]!;
  expect(nemesis.between(fromMs, toMs)).toContain(nemesis.happened[0]!.name);
  expect(nemesis.between(0, fromMs)).toEqual([]);
});

test("runs no other fault beside one that needs to be alone", async () => {
  const { arena } = arenaOf(150_000);
  const nemesis = new Nemesis(
    arena,
    2,
    faults.map(({ name }) => name),
  );
  await runAll(nemesis);
  const lonely = new Set(faults.filter(({ alone }) => alone).map(({ name }) => name));
  const alone = nemesis.happened.filter(({ name }) => lonely.has(name));
  expect(alone.length).toBeGreaterThan(0);
  for (const { name, fromMs, toMs } of alone) expect(nemesis.between(fromMs, toMs)).toEqual([name]);
  // The other faults overlap.
  expect(nemesis.happened.some(({ fromMs, toMs }) => nemesis.between(fromMs, toMs).length > 1)).toBe(true);
});

test("draws no fault that needs more or fewer nodes", async () => {
  const { arena } = arenaOf(10_000);
  const one = new Nemesis({ ...arena, nodes: arena.nodes.slice(0, 1) }, 1, ["kill-majority", "partition"]);
  await runAll(one);
  const { nodes } = arena;
  const five = new Nemesis({ ...arena, nodes: [...nodes, ...nodes.slice(0, 2)] }, 1, ["ballot", "last-copy"]);
  await runAll(five);
  expect([...one.happened, ...five.happened]).toEqual([]);
});
