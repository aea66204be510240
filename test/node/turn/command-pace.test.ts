/** Long commands and those with much work: they are proposed a few at a time, and others pass them. */

import { beforeEach, expect, test } from "vitest";
import type { Proposals } from "../../../src/node/turn/proposals.ts";
import type { Raft } from "../../../src/raft/raft.ts";
import { FakeDriver } from "./fake-driver.ts";

let proposed: string[];
let log: { appliedIndex: number; commitIndex: number; lastIndex: number };
let raft: { term: number; role: string; quiescent: boolean };
let ends: string[];
let proposals: Proposals;
let driver: FakeDriver;

beforeEach(() => {
  [proposed, ends] = [[], []];
  log = { appliedIndex: 0, commitIndex: 0, lastIndex: 0 };
  raft = { term: 1, role: "leader", quiescent: false };
  const core = {
    ...raft,
    log,
    options: { maxUncommittedBytes: 10_000_000 },
    leadership: { acceptsProposals: true },
    clusterTime: { read: (nowMs: number) => nowMs, timerMs: Number.POSITIVE_INFINITY },
    get term() {
      return raft.term;
    },
    propose: (command: Uint8Array) => {
      proposed.push(new TextDecoder().decode(command));
      log.lastIndex += 1;
      return { accepted: true, index: log.lastIndex, term: raft.term };
    },
  } as unknown as Raft;
  const workOf = (command: Uint8Array): number => Number(/\d+/.exec(new TextDecoder().decode(command))?.[0] ?? 0);
  driver = new FakeDriver(core, { workOf });
  ({ proposals } = driver);
});

/** Sends commands in one call. The number in a command is its work. */
function send(...commands: readonly string[]): void {
  const bytes = commands.map((command) => new TextEncoder().encode(command));
  void proposals.submit(bytes, 1000, 0).then((outcomes) => {
    ends.push(...outcomes.map((outcome) => (outcome.done ? "done" : `${outcome.code} ${outcome.ambiguous}`)));
  });
}

/** Proposes what can be proposed now, and returns it. */
function next(nowMs = 0): string[] {
  proposed = [];
  driver.timers.fire(nowMs);
  driver.flush(nowMs);
  return proposed;
}

const waits = (): number[] => [...driver.timers.pending.values()];

function applyAll(): void {
  log.appliedIndex = log.lastIndex;
  log.commitIndex = log.lastIndex;
}

test("commands of other calls pass those with much work, which keep their order", () => {
  send("a 5000", "b 5000", "c");
  send("d 9000");
  send("e");
  expect(next()).toEqual(["e", "a 5000"]);
  send("f", "g 1", "h");
  expect(next()).toEqual(["f"]);
  applyAll();
  expect(next()).toEqual(["b 5000", "c"]);
  applyAll();
  expect(next()).toEqual(["d 9000"]);
  applyAll();
  expect(next()).toEqual(["g 1", "h"]);
});

test("the same holds for long commands after the first megabyte, and the rest need not wait until it is applied", () => {
  const long = (name: string): string => name.repeat(600_000);
  send(long("a"), long("b"), long("c"), "e");
  send(long("d"));
  send("f");
  expect(next()).toEqual([long("a"), long("b"), "f"]);
  proposals.schedule();
  expect(waits()).toEqual([5]);
  send("g");
  expect(next()).toEqual([long("c"), "e", long("d"), "g"]);
});

test("commands with little work are proposed together", () => {
  send("a 2000", "b 2000", "c 2000", "d 2000");
  expect(next()).toEqual(["a 2000", "b 2000"]);
  log.appliedIndex = 1;
  expect(next()).toEqual(["c 2000"]);
  applyAll();
  expect(next()).toEqual(["d 2000"]);
});

test("after much work, others get a few milliseconds before the next", () => {
  send("a 5000", "b 5000");
  next();
  applyAll();
  proposals.schedule();
  expect(waits()).toEqual([5]);
});

test("a command that waits until its deadline has certainly not happened", async () => {
  send("a 5000");
  send("b 5000");
  expect(next()).toEqual(["a 5000"]);
  expect(next(1000)).toEqual([]);
  await Promise.resolve();
  await Promise.resolve();
  expect(ends).toEqual(["timeout false"]);
});

test("a new leadership does not wait for commands of an earlier one, which may be lost", () => {
  send("a 5000");
  next();
  raft.term = 2;
  send("b 5000");
  expect(next()).toEqual(["b 5000"]);
});

test("commands without much work come first in the log, but after earlier ones of their call", () => {
  send("a 1000", "b");
  send("c");
  expect(next()).toEqual(["c", "a 1000", "b"]);
});

test("an attempt without much work passes no earlier attempt of its write", () => {
  const attempt = (command: string, write: string): void =>
    void proposals.submit([new TextEncoder().encode(command)], 1000, 0, { refusal: null, write });
  send("a 5000");
  attempt("b 1", "one");
  attempt("c", "one");
  attempt("d", "other");
  expect(next()).toEqual(["d", "a 5000"]);
  applyAll();
  expect(next()).toEqual(["b 1", "c"]);
});

test("commands with much work wait while unfinished results hold much memory, and others do not", () => {
  driver.readSteps.holdMuch = true;
  send("a 1");
  send("b");
  expect(next()).toEqual(["b"]);
  proposals.schedule();
  expect(waits()).toEqual([5]);
  driver.readSteps.holdMuch = false;
  expect(next()).toEqual(["a 1"]);
});
