/** Tests that a single command is answered before it is applied, and that every reader of the state finds it applied. */

import { setTimeout as sleep } from "node:timers/promises";
import { beforeEach, describe, expect, test } from "vitest";
import { threeVoters, TestNode } from "../host.ts";
import { Disk, encode } from "../word-list.ts";

let disk: Disk;
let node: TestNode;

beforeEach(() => {
  disk = new Disk(threeVoters);
  node = leader();
});

function leader(nowMs = 1000): TestNode {
  const made = new TestNode(disk, {}, nowMs);
  made.predicts = "results";
  made.lead();
  return made;
}

/** Returns what the node has done and answered since the last call. */
async function journal(): Promise<string[]> {
  await sleep(0);
  return node.takeJournal();
}

/** Proposes a word, which another node then acknowledges. */
async function commit(word: string): Promise<string[]> {
  void node.propose(word);
  await journal();
  node.ack("n2");
  return await journal();
}

const writes = (lines: readonly string[]): string[] => lines.filter((line) => !line.startsWith("send "));

describe("a single command", () => {
  test("is answered by a turn that writes nothing, and applied by the flush that follows", async () => {
    expect(writes(await commit("a"))).toEqual(['a: done "a" at 2']);
    expect(disk.words()).toEqual([]);
    expect(node.timers.started.length).toBeGreaterThan(0);
    node.flush(node.nowMs + 50);
    expect(writes(await journal())).toEqual(["begin", "apply a", "save applied 2", "commit"]);
    expect(disk.words()).toEqual(["a"]);
    node.flush(node.nowMs + 5);
    expect(writes(await journal())).toEqual([]);
  });

  test("is applied with the next writes, of which peers learn before", async () => {
    await commit("a");
    void node.propose("b");
    expect((await journal()).filter((line) => !line.startsWith("send n3"))).toEqual([
      "send n2 append 3 commit 2",
      "begin",
      "apply a",
      "save applied 2",
      "commit",
      "begin",
      "save entries 3..3",
      "commit",
    ]);
    node.ack("n2");
    expect(writes(await journal())).toEqual(['b: done "a b" at 3']);
  });

  test("is seen by a linearizable read, whose round does not wait for the disk", async () => {
    await commit("a");
    void node.read("r");
    const lines = await journal();
    expect(lines.findIndex((line) => line.startsWith("send n2 heartbeat"))).toBeLessThan(lines.indexOf("begin"));
    expect(writes(lines)).toEqual(["begin", "apply a", "save applied 2", "commit"]);
    const { term } = node.driver.raft;
    node.receive({ type: "heartbeatReply", quiesced: false, from: "n2", to: "n1", term, round: 1 });
    expect(writes(await journal())).toEqual(['r: done "r: a" at 2']);
  });

  test("is seen by a stale read, and applied before it is answered", async () => {
    await commit("a");
    void node.read("r", "stale");
    expect(writes(await journal())).toEqual(["begin", "apply a", "save applied 2", "commit", 'r: done "r: a" at 2']);
  });

  test("does not answer callers that wait for later ones", async () => {
    void node.read("r", "stale", 1000, { minIndex: 4 });
    for (const word of ["a", "b", "c"]) void node.propose(word);
    node.flush(node.nowMs + 5);
    node.ack("n2", 2);
    expect(disk.words()).toEqual([]);
    await journal();
    node.ack("n2", 4);
    expect((await journal()).filter((line) => line.startsWith("r:"))).toEqual(['r: done "r: a b c" at 4']);
  });

  test("lets cluster time pass no faster than the leader's clock", async () => {
    const { raft } = node.driver;
    const [beganMs, clusterMs] = [node.nowMs, raft.clusterTime.read(node.nowMs)];
    for (let count = 0; count < 20; count += 1) {
      void node.read("r", "stale", 10_000, { minIndex: raft.log.appliedIndex + 1 });
      await commit(`w${count}`);
      node.nowMs += 5;
      node.flush();
    }
    expect(node.nowMs - beganMs).toBe(100);
    expect(raft.clusterTime.read(node.nowMs) - clusterMs).toBe(100);
  });

  test("is applied before another leader is followed", async () => {
    await commit("a");
    const term = node.driver.raft.term + 1;
    const heartbeat = { type: "heartbeat", timeMs: 500, electionMinMs: 150, leaseMs: 0, quiesce: false } as const;
    node.receive({ ...heartbeat, from: "n3", to: "n1", term, commitIndex: 0, round: 1 });
    const lines = writes(await journal());
    expect(lines.slice(0, 4)).toEqual(["begin", "apply a", "save applied 2", "commit"]);
    expect(lines).toContain(`save term ${term} vote null`);
  });

  test("is applied before a timer is due, which it may have ended", async () => {
    const { raft } = node.driver;
    const dueMs = raft.clusterTime.read(node.nowMs) + 70;
    Object.assign(node.driver.machine, { nextTimerMs: () => (disk.words().includes("cancel") ? null : dueMs) });
    await commit("a");
    node.nowMs += 50;
    node.flush();
    await commit("cancel");
    const { lastIndex } = raft.log;
    node.nowMs += 20;
    node.driver.onTimer(node.nowMs);
    expect(disk.words()).toEqual(["a", "cancel"]);
    expect(raft.log.lastIndex).toBe(lastIndex);
  });

  test("is applied before the node ends", async () => {
    await commit("a");
    node.driver.stop(node.nowMs);
    expect(disk.words()).toEqual(["a"]);
    expect(disk.storage().open()?.log.appliedIndex).toBe(2);
  });

  test("hazard-30 is applied once after a crash", async () => {
    await commit("a");
    node = leader(2000);
    expect(disk.words()).toEqual(["a"]);
    await commit("b");
    node.flush(node.nowMs + 50);
    expect(disk.words()).toEqual(["a", "b"]);
  });

  test("stops the node if its result differs from the prediction", async () => {
    node.predicts = "wrongly";
    await commit("a");
    expect(() => node.flush(node.nowMs + 50)).toThrow("predicted");
    expect(await journal()).toContain("abort the command's result differs from the predicted one");
  });
});

describe("several commands, one after the other,", () => {
  beforeEach(() => {
    node.predicts = "several";
  });

  test("are answered while the disk only stores the log, and applied together", async () => {
    await commit("a");
    void node.propose("b");
    expect(writes(await journal())).toEqual(["begin", "save entries 3..3", "commit"]);
    node.ack("n2");
    expect(writes(await journal())).toEqual(['b: done "a b" at 3']);
    expect(disk.words()).toEqual([]);
    node.flush(node.nowMs + 50);
    expect(writes(await journal())).toEqual(["begin", "apply a b", "save applied 3", "commit"]);
  });

  test("are applied by a later write, if they have waited for a while", async () => {
    await commit("a");
    node.nowMs += 25;
    void node.propose("b");
    expect(writes(await journal()).slice(0, 4)).toEqual(["begin", "apply a", "save applied 2", "commit"]);
  });

  test("do not wait less because of a turn that only sends messages", async () => {
    node.nowMs += 20;
    await commit("a");
    node.nowMs += 40;
    node.driver.onTimer(node.nowMs);
    const lines = await journal();
    expect(lines.some((line) => line.startsWith("send n2 heartbeat"))).toBe(true);
    expect(writes(lines)).toEqual([]);
  });

  test("are applied before one whose result can't be predicted", async () => {
    await commit("a");
    await commit("b");
    node.predicts = "results";
    void node.propose("c");
    expect(writes(await journal()).slice(0, 4)).toEqual(["begin", "apply a b", "save applied 3", "commit"]);
    node.ack("n2");
    expect(writes(await journal())).toEqual(['c: done "a b c" at 4']);
  });

  test("are never more than 64", async () => {
    for (let count = 0; count < 65; count += 1) await commit("a");
    expect(disk.words()).toHaveLength(64);
  });

  test("are applied once after a crash", async () => {
    await commit("a");
    await commit("b");
    node = leader(2000);
    expect(disk.words()).toEqual(["a", "b"]);
  });
});

describe("a follower", () => {
  const append = (index: number, word: string, commitIndex: number): void => {
    const entry = { index, term: 5, kind: "command", data: encode(word), timeMs: 0 } as const;
    const entries = word === "" ? [] : [entry];
    const prevLogTerm = index === 1 ? 0 : 5;
    const shared = { type: "appendEntries", from: "n2", to: "n1", term: 5, round: 0 } as const;
    node.receive({ ...shared, prevLogIndex: index - 1, prevLogTerm, commitIndex, entries });
  };

  beforeEach(() => {
    disk = new Disk(threeVoters);
    node = new TestNode(disk);
    append(1, "a", 0);
    append(2, "b", 1);
    append(3, "c", 2);
    node.takeJournal();
  });

  test("applies several commands together", async () => {
    expect(disk.words()).toEqual([]);
    append(4, "", 3);
    expect(writes(await journal())).toEqual([]);
    node.flush(node.nowMs + 50);
    expect(writes(await journal())).toEqual(["begin", "apply a b c", "save applied 3", "commit"]);
  });

  test("applies them before it answers a read", async () => {
    void node.read("r", "stale");
    expect(writes(await journal())).toEqual([
      "begin",
      "apply a b",
      "save applied 2",
      "commit",
      'r: done "r: a b" at 2',
    ]);
  });

  test("applies them before it ends", async () => {
    node.driver.stop(node.nowMs);
    expect(disk.words()).toEqual(["a", "b"]);
    expect(disk.storage().open()?.log.appliedIndex).toBe(2);
  });

  test("applies one at a time after repeated failures, so that it keeps what was before the one that fails", async () => {
    disk = new Disk(threeVoters);
    node = new TestNode(disk, { maxApplyBytes: 0 });
    append(1, "a", 0);
    append(2, "b", 1);
    expect(disk.words()).toEqual(["a"]);
  });
});

describe("applied before it is answered is", () => {
  test("a command that is committed with others", async () => {
    void node.propose("a");
    void node.propose("b");
    node.flush(node.nowMs + 5);
    await journal();
    node.ack("n2");
    expect(writes(await journal())).toEqual([
      "begin",
      "apply a b",
      "save applied 3",
      "commit",
      'a: done "a" at 2',
      'b: done "a b" at 3',
    ]);
  });

  test("one whose turn writes anyway", async () => {
    void node.propose("a");
    void node.propose("b");
    await journal();
    node.ack("n2", 2);
    const lines = writes(await journal());
    expect(lines.indexOf("apply a")).toBeGreaterThan(-1);
    expect(lines.indexOf("apply a")).toBeLessThan(lines.indexOf('a: done "a" at 2'));
  });

  test("one that follows a foretold one", async () => {
    void node.propose("a");
    void node.propose("b");
    node.flush(node.nowMs + 5);
    await journal();
    node.ack("n2", 2);
    expect(writes(await journal())).toEqual(['a: done "a" at 2']);
    node.ack("n2", 3);
    expect(writes(await journal())).toEqual([
      "begin",
      "apply a",
      "save applied 2",
      "commit",
      "begin",
      "apply b",
      "save applied 3",
      "commit",
      'b: done "a b" at 3',
    ]);
  });

  test("one that changes the definitions of tables, on which a snapshot may depend", async () => {
    Object.assign(node.driver.machine, { changesTables: () => true });
    expect(writes(await commit("a"))).toEqual(["begin", "apply a", "save applied 2", "commit", 'a: done "a" at 2']);
  });

  test("one without a waiting caller", async () => {
    void node.propose("a", 10);
    node.nowMs += 11;
    node.driver.onTimer(node.nowMs);
    await journal();
    node.ack("n2");
    expect(writes(await journal())).toEqual(["begin", "apply a", "save applied 2", "commit"]);
  });
});
