/** Tests when concurrent commands are proposed. */

import { beforeEach, describe, expect, test } from "vitest";
import type { CallOutcome } from "../../../src/node/protocol/calls.ts";
import type { Raft } from "../../../src/raft/raft.ts";
import { FakeDriver } from "./fake-driver.ts";

let log: { appliedIndex: number; commitIndex: number; lastIndex: number };
let proposed: string[];
let raft: Raft;
let driver: FakeDriver;

beforeEach(() => {
  log = { appliedIndex: 0, commitIndex: 0, lastIndex: 0 };
  proposed = [];
  const propose = (command: Uint8Array) => {
    proposed.push(new TextDecoder().decode(command));
    return { accepted: true, index: (log.lastIndex += 1), term: 1 };
  };
  const [options, leadership] = [{ maxUncommittedBytes: 10 }, { acceptsProposals: true }];
  const clusterTime = { read: (nowMs: number) => nowMs, timerMs: Number.POSITIVE_INFINITY };
  raft = { log, term: 1, role: "leader", options, leadership, clusterTime, propose } as unknown as Raft;
  driver = new FakeDriver(raft, {});
  driver.takesTurns = true;
});

function call(...words: readonly string[]): Promise<readonly CallOutcome[]> {
  const commands = words.map((word) => new TextEncoder().encode(word));
  return driver.proposals.submit(commands, 1000, 0);
}

function commit(): void {
  log.commitIndex = log.lastIndex;
  driver.proposals.proposeDue(0);
  driver.proposals.schedule();
}

const waits = (): number[] => [...driver.timers.pending.values()];

describe("commands of a single caller", () => {
  test("are proposed at once, however many there are", () => {
    void call("a");
    commit();
    void call("b", "c", "d");
    expect(proposed).toEqual(["a", "b", "c", "d"]);
    expect(driver.timers.started).toEqual([]);
  });

  test("wait while a batch is under way, until it is committed or for a few milliseconds", () => {
    void call("a");
    void call("b");
    expect([proposed, waits()]).toEqual([["a"], [5]]);
    commit();
    expect(proposed).toEqual(["a", "b"]);
    void call("c");
    driver.timers.fire();
    expect(proposed).toEqual(["a", "b", "c"]);
  });

  test("do not wait because of an earlier call without commands", () => {
    void call();
    void call("a");
    expect(proposed).toEqual(["a"]);
  });
});

describe("commands of several callers", () => {
  beforeEach(() => {
    for (const word of ["first", "a", "b"]) void call(word);
    proposed = [];
    commit();
  });

  test("wait only for the queued events once the batch before has ended", () => {
    expect([proposed, waits()]).toEqual([[], [0]]);
    driver.timers.fire();
    expect([proposed, waits()]).toEqual([["a", "b"], []]);
  });

  test("make the next caller wait, but not the one after that", () => {
    driver.timers.fire();
    // A batch without commands does not count.
    driver.flush();
    commit();
    void call("c");
    expect(proposed).toEqual(["a", "b"]);
    driver.timers.fire();
    commit();
    void call("d");
    expect(proposed).toEqual(["a", "b", "c", "d"]);
  });
});

describe("single writes", () => {
  function write(word: string): void {
    void driver.proposals.submit([new TextEncoder().encode(word)], 1000, 0, { refusal: null, isSingle: true });
  }

  beforeEach(() => {
    Object.assign(raft.options, { maxUncommittedBytes: 1_000_000 });
    for (const word of ["first", "a", "b"]) write(word);
    proposed = [];
  });

  test("wait for the commit of the batch before, and then for its predicted results to leave", () => {
    expect(waits()).toEqual([100]);
    driver.applier.isBehind = true;
    commit();
    expect([proposed, waits()]).toEqual([[], [1]]);
  });

  test("are proposed in the turn of that commit if the batch has to be applied", () => {
    driver.applier.mustApply = true;
    commit();
    expect([proposed, waits()]).toEqual([["a", "b"], []]);
  });

  test("do not wait for the commit of an entry that is not a batch", () => {
    commit();
    driver.timers.fire();
    commit();
    log.lastIndex += 1;
    write("c");
    expect(waits()).toEqual([5]);
  });

  test.each([
    ["commands", Array.from({ length: 62 }, () => "c")],
    ["bytes", ["c".repeat(100_000)]],
  ])("wait only a few milliseconds once their %s make a full batch", (_, words) => {
    for (const word of words) write(word);
    expect(waits()).toEqual([5]);
  });
});

test("as many bytes are queued as may be uncommitted, and one command whatever its size", async () => {
  void call("longer than the limit");
  void call("123456");
  expect(await call("12345")).toMatchObject([{ code: "overloaded" }]);
  void call("1234");
  driver.timers.fire();
  expect(proposed).toEqual(["longer than the limit", "123456", "1234"]);
});

test("an exception while commands are proposed ends the instance", () => {
  const broken = new Error("broken");
  Object.defineProperty(log, "appliedIndex", {
    get: () => {
      throw broken;
    },
  });
  expect(() => call("a")).toThrow(broken);
  expect(driver.aborts).toEqual([broken]);
});
