/** Which commands a leader refuses when storages fill up, and when it asks the state machine for room. */

import { beforeEach, expect, test } from "vitest";
import { CapacityKeeper, type Verdict } from "../../../src/node/capacity/capacity-keeper.ts";
import type { StoreSize } from "../../../src/node/capacity/store-size.ts";
import type { Entry } from "../../../src/raft/entry.ts";
import type { StateMachine } from "../../../src/node/state-machine.ts";

const [put, remove, compact] = [new Uint8Array(10), new Uint8Array(11), new Uint8Array(12)];

let own: StoreSize;
let peers: Record<string, StoreSize | null>;
let sent: Record<string, number>;
let leads: boolean;
let nowMs: number;
let asked: string[];
let proposed: Uint8Array[];
let machine: Partial<StateMachine>;
let log: { term: number; appliedIndex: number; lastIndex: number };
let unapplied: Entry[];
let keeper: CapacityKeeper;

beforeEach(() => {
  own = { bytes: 0, limit: 100_000 };
  peers = { n2: null, n3: null };
  sent = {};
  leads = true;
  nowMs = 0;
  asked = [];
  proposed = [];
  log = { term: 1, appliedIndex: 0, lastIndex: 0 };
  unapplied = [];
  machine = { grows: (command) => command === put, spaceCommand: () => compact };
  keeper = new CapacityKeeper({
    id: "n1",
    nowMs: () => nowMs,
    ownSize: () => own,
    peers: () => Object.keys(peers),
    sizeOf: (peer) => peers[peer] ?? null,
    sentBytes: (peer) => sent[peer] ?? 0,
    ask: (peer) => void asked.push(peer),
    leads: () => leads,
    machine: () => machine,
    measure: () => {},
    refreshSize: () => {},
    view: () => ({ timeMs: nowMs, rules: 0 }),
    position: () => log,
    unapplied: () => unapplied,
    propose: (command) => Promise.resolve(proposed.push(command)),
  });
});

/** Judges the commands of a batch, and proposes those that fit. */
function judgeAll(commands: readonly Uint8Array[], mayWait = false): Verdict[] {
  keeper.begin();
  const verdicts = commands.map((command) => keeper.check(command, mayWait));
  for (const verdict of verdicts) if (typeof verdict === "number") keeper.proposed((log.lastIndex += 1), verdict);
  return verdicts;
}

/** Judges a command when all earlier ones are applied. */
function check(command: Uint8Array, mayWait = false): Verdict | undefined {
  log.appliedIndex = log.lastIndex;
  return judgeAll([command], mayWait)[0];
}

const full = { code: "store_full", ambiguous: false };

test("the fullest member counts, and only growth is refused", () => {
  peers = { n2: { bytes: 100, limit: 100_000 }, n3: { bytes: 900, limit: 1000 } };
  expect([check(put), check(remove)]).toMatchObject([full, 22]);
  expect(asked).toEqual(["n3"]);
  peers = { n2: { bytes: 100, limit: 100_000 }, n3: { bytes: 500, limit: 1000 } };
  expect(check(put)).toBe(20);
});

test("entries on their way to a slow member count, too", () => {
  peers = { n2: { bytes: 800, limit: 1000 } };
  expect(check(put)).toBe(20);
  sent = { n2: 50 };
  expect(check(put)).toMatchObject(full);
});

test("what the state machine is still going to write counts, too", () => {
  own = { bytes: 80_000, limit: 100_000 };
  machine = { deferredBytes: () => 13_000 };
  expect(check(put)).toMatchObject(full);
});

test("from 95% on, the state machine may refuse what adds only a little, unless it is urgent", () => {
  machine = { grows: (_, isNearlyFull) => isNearlyFull === true, isUrgent: (command) => command === remove };
  own = { bytes: 9_400_000, limit: 10_000_000 };
  expect(check(put)).toBe(20);
  own = { bytes: 9_600_000, limit: 10_000_000 };
  expect([check(put), check(remove)]).toMatchObject([full, 22]);
  own = { bytes: 9_900_000, limit: 10_000_000 };
  expect(check(remove)).toMatchObject(full);
});

test.each([
  [10_000_000, 300_000],
  [1_000_000, 80_000],
])("a store of %i bytes has a reserve of %i, which counts with what a command adds", (limit, reserveBytes) => {
  machine = { grows: (...given) => given[3]?.isInReserve === true };
  own = { bytes: limit - reserveBytes - 21, limit };
  expect([check(put), check(remove)]).toMatchObject([20, full]);
});

test("the state machine's advice replaces the one to delete keys", () => {
  machine = { grows: (command) => command === put || "Repeat it" };
  own = { bytes: 96_000, limit: 100_000 };
  expect(check(put)).toMatchObject({ message: expect.stringContaining("Delete keys") as string });
  expect(check(remove)).toMatchObject({ message: expect.stringMatching(/MB\. Repeat it\.$/) as string });
});

test("a state machine that does not say what enlarges it gets no command when a store is full", () => {
  machine = {};
  own = { bytes: 95_000, limit: 100_000 };
  expect(check(remove)).toMatchObject(full);
});

test("a command counts with the most that it can add, and waits for the earlier ones if that does not fit", () => {
  machine = { addedBytes: (_, isNext) => (isNext ? 90 : 39_990), isUrgent: (command) => command === remove };
  expect(judgeAll([put, put, put, compact])).toEqual([40_000, 40_000, "later", "later"]);
  expect(judgeAll([put])).toEqual(["later"]);
  own = { bytes: 80_000, limit: 100_000 };
  log.appliedIndex = 2;
  expect(judgeAll([put, put])).toEqual([100, "later"]);
});

test("a command is planned only when every earlier entry is applied, and urgent ones wait for that too", () => {
  machine = { ...machine, addedBytes: (command, isNext) => (command === put && !isNext ? 100_000 : 0) };
  machine.isUrgent = (command) => command === remove;
  expect(judgeAll([remove, put, remove])).toEqual([11, "later", "later"]);
  expect(judgeAll([put])).toEqual(["later"]);
  expect(check(put)).toBe(10);
});

test("a new leader counts the commands that it has inherited, or waits for them if they are many", () => {
  machine = { addedBytes: () => 49_990 };
  log.lastIndex = 1;
  unapplied = [{ index: 1, term: 1, timeMs: 0, kind: "command", data: put }];
  expect(judgeAll([put])).toEqual(["later"]);
  machine = {};
  log = { term: 2, appliedIndex: 0, lastIndex: 2 };
  expect(judgeAll([put])).toEqual(["later"]);
  expect(check(put)).toBe(20);
});

test("a command waits while the state machine makes room, as long as its caller has time", async () => {
  own = { bytes: 91_000, limit: 100_000 };
  expect(check(put, true)).toBe("later");
  await Promise.resolve();
  expect(proposed).toEqual([compact]);
  expect(check(put, false)).toMatchObject(full);
  await Promise.resolve();
  machine = { spaceCommand: () => null };
  nowMs = 1000;
  expect(check(put, true)).toMatchObject(full);
});

test("the leader makes room for a large command that does not fit, although there is room for small ones", async () => {
  own = { bytes: 70_000, limit: 100_000 };
  machine = { grows: () => true, spaceCommand: () => compact };
  expect(check(new Uint8Array(15_000))).toMatchObject(full);
  await Promise.resolve();
  expect(proposed).toEqual([compact]);
  await Promise.resolve();
  nowMs = 250;
  keeper.reclaim();
  expect(proposed).toHaveLength(2);
  await Promise.resolve();
  nowMs = 6000;
  keeper.reclaim();
  expect(proposed).toHaveLength(2);
  // No compaction makes room for this one.
  expect(check(new Uint8Array(50_000))).toMatchObject(full);
  await Promise.resolve();
  expect(proposed).toHaveLength(2);
});

test("from nine tenths on, the state machine may give up more", async () => {
  const given: (boolean | undefined)[] = [];
  machine = {
    spaceCommand: (isFull) => {
      given.push(isFull);
      return null;
    },
  };
  for (const bytes of [85_000, 91_000]) {
    own = { bytes, limit: 100_000 };
    keeper.reclaim();
    await Promise.resolve();
    nowMs += 1000;
  }
  expect(given).toEqual([false, true]);
});

test("from four fifths on, the leader asks the state machine for room, one command at a time", async () => {
  own = { bytes: 79_000, limit: 100_000 };
  keeper.reclaim();
  expect(proposed).toEqual([]);
  own = { bytes: 81_000, limit: 100_000 };
  keeper.reclaim();
  keeper.reclaim();
  expect(proposed).toEqual([compact]);
  await Promise.resolve();
  nowMs = 1000;
  keeper.reclaim();
  expect(proposed).toEqual([compact, compact]);
  await Promise.resolve();
  nowMs = 2000;
  machine = { spaceCommand: () => null };
  keeper.reclaim();
  expect(proposed).toHaveLength(2);
});

test("a node gets no snapshot for which it has no room", () => {
  own = { bytes: 60_000, limit: 100_000 };
  peers = { n2: { bytes: 50_000, limit: 100_000 }, n3: { bytes: 10_000, limit: 100_000 } };
  expect(keeper.snapshotRefusal("n2")).toContain("no space for a snapshot: n2 stores");
  expect(keeper.snapshotRefusal("n3")).toBeNull();
  expect(keeper.stagingRefusal("n2")).toContain("n1 stores");
  expect(keeper.stagingRefusal("n3")).toBeNull();
  expect(keeper.stagingRefusal(null)).toBeNull();
  own = { bytes: 98_000, limit: 100_000 };
  expect(keeper.stagingRefusal(null)).toContain("no space");
});
