/** Tests how commands are proposed whose effects the leader has to compute first. */

import { beforeEach, expect, test, vi } from "vitest";
import type { Raft } from "../../../src/raft/raft.ts";
import { FakeDriver } from "./fake-driver.ts";
import type { NextEntry } from "../../../src/node/contract/preparation.ts";

const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];

let log: { appliedIndex: number; commitIndex: number; lastIndex: number };
let entries: string[];
let outcomes: string[];
/** So many entries fit into the log. */
let room: number;
let timerIsDue: boolean;
let leadership: { acceptsProposals: boolean; rules?: number } | null;
let driver: FakeDriver;

/** Prepares two commands at most, each with the number of entries that it meets. */
const machine = {
  prepare: (commands: readonly Uint8Array[], { index }: { readonly index: number }): Uint8Array[][] => {
    return commands.slice(0, 2).map((command, place) => {
      const text = `${decoder.decode(command)}@${index + place}`;
      return (text.startsWith("long") ? [`part of ${text}`, text] : [text]).map((entry) => encoder.encode(entry));
    });
  },
};

beforeEach(() => {
  log = { appliedIndex: 0, commitIndex: 0, lastIndex: 0 };
  [entries, outcomes, room, timerIsDue] = [[], [], 100, false];
  leadership = { acceptsProposals: true };
  const raft = {
    log,
    term: 1,
    commonRules: 0,
    role: "leader",
    options: { maxUncommittedBytes: 1000 },

    get leadership() {
      return leadership;
    },
    clusterTime: { read: () => 0 },
    timerIsDue: () => timerIsDue,
    propose: (command: Uint8Array) => {
      if (entries.length === room) return { accepted: false, reason: "overloaded" };
      entries.push(decoder.decode(command));
      log.lastIndex += 1;
      return { accepted: true, index: log.lastIndex, term: 1 };
    },
  } as unknown as Raft;
  driver = new FakeDriver(raft, machine);
});

function call(...commands: readonly string[]): void {
  for (const command of commands) void callOne(command);
}

async function callOne(command: string): Promise<void> {
  const [outcome] = await driver.proposals.submit([encoder.encode(command)], 1000, 0);
  outcomes.push(`${command} ${outcome?.done}`);
}

/** Proposes what can be proposed, and returns it. */
function next(): string[] {
  entries = [];
  driver.flush();
  return entries;
}

function applyAll(): void {
  log.appliedIndex = log.commitIndex = log.lastIndex;
}

test("commands wait until the log is applied, and keep their order", () => {
  call("a", "b", "c", "d");
  expect(next()).toEqual(["a@1", "b@2"]);
  expect(next()).toEqual([]);
  log.commitIndex = log.lastIndex;
  expect(next()).toEqual([]);
  applyAll();
  expect(next()).toEqual(["c@3", "d@4"]);
});

test("a due timer goes first", () => {
  call("a", "b");
  timerIsDue = true;
  expect(next()).toEqual([]);
  timerIsDue = false;
  expect(next()).toEqual(["a@1", "b@2"]);
});

test("what follows a command without room is prepared again, because that command has no effect", async () => {
  call("long", "b");
  room = 1;
  expect(next()).toEqual(["part of long@1"]);
  await new Promise((resolve) => setImmediate(resolve));
  expect(outcomes).toEqual(["long false"]);
  room = 100;
  applyAll();
  expect(next()).toEqual(["b@2"]);
});

test("a node that leads no more refuses at once what waits for its log", async () => {
  call("a", "b", "c");
  expect(next()).toEqual(["a@1", "b@2"]);
  leadership = null;
  expect(next()).toEqual([]);
  await new Promise((resolve) => setImmediate(resolve));
  expect(outcomes).toEqual(["c false"]);
});

test.each([
  [3, 3],
  [8, 6],
])("while a member is away, a log with the rules %i lets commands rely on the rules %i", (inLog, rules) => {
  const prepare = vi.spyOn(machine, "prepare");
  leadership = { acceptsProposals: true, rules: inLog };
  call("a");
  next();
  expect(prepare.mock.lastCall?.[1]).toMatchObject({ rules });
});

test.for<[string, boolean, number, string[]]>([
  ["is proposed before a timer that has come due meanwhile", true, 0, ["a@1"]],
  ["is proposed just after its deadline", false, 1001, ["a@1"]],
  ["is refused long after its deadline", false, 2001, []],
])("a command that has run between two turns %s", ([, isDue, readyMs, expected]) => {
  let resume: (() => void) | undefined;
  const prepare = vi.spyOn(machine, "prepare").mockImplementationOnce((_, position) => {
    resume = (position as NextEntry).postpone?.();
    return [];
  });
  call("a");
  expect(next()).toEqual([]);
  prepare.mockRestore();
  [timerIsDue, driver.readyMs] = [isDue, readyMs];
  resume?.();
  expect(entries).toEqual(expected);
});

test("a command that waits for the disk and then runs is proposed before a timer that came due during the wait", () => {
  let resume: (() => void) | undefined;
  const prepare = vi.spyOn(machine, "prepare").mockImplementation((_, position) => {
    resume = (position as NextEntry).postpone?.();
    return [];
  });
  call("a");
  expect(next()).toEqual([]);
  timerIsDue = true;
  resume?.();
  prepare.mockRestore();
  resume?.();
  expect(entries).toEqual(["a@1"]);
});
