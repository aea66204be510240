/** Cluster time: it never decreases, stops without a leader, and never runs ahead of what leaders have measured. */

import { describe, expect, test } from "vitest";
import type { Entry, NodeId } from "../../src/raft/entry.ts";
import { ClusterTime, sameQuiescentState } from "../../src/raft/cluster-time.ts";
import { OtherClocks } from "../../src/raft/other-clocks.ts";
import { ElectionTiming } from "../../src/raft/timing.ts";
import { append, entry, heartbeat, logOf, requestVote, testOptions, voteReply } from "./build.ts";
import { Cluster } from "./cluster.ts";
import { TestNode } from "./test-node.ts";

const hourMs = 3_600_000;
const { electionMaxMs } = testOptions;

/** Returns a log of one entry of term 1 with this stamp. */
function stamped(timeMs: number): Entry[] {
  return [{ ...entry(1, 1), timeMs }];
}

/** The stamp of the last entry in a node's log. */
function lastStamp(node: TestNode): number {
  return node.disk.wholeLog.at(-1)?.timeMs ?? Number.NaN;
}

/** The stamp that a command gets from this leader now. */
function stampNow(cluster: Cluster, id: NodeId): number {
  cluster.propose(id, "now");
  cluster.deliver();
  return lastStamp(cluster.node(id));
}

describe("a leader's stamps", () => {
  test("start with its wall clock in a group with an empty log", () => {
    expect(lastStamp(new TestNode().pass(1_700_000_000_000.5).lead())).toBe(1_700_000_000_000);
  });

  test.each([
    { where: "ahead of it", wallMs: 1_000_000_000 },
    { where: "behind it", wallMs: 10 },
  ])("go on from the log's last one, with its wall clock $where", ({ wallMs }) => {
    const node = new TestNode({ log: stamped(5_000_000) }).pass(wallMs).lead();
    node.pass(0.75).propose("a");
    node.pass(30).propose("b");
    node.pass(electionMaxMs).propose("c");
    const stamps = node.disk.log.map(({ timeMs }) => timeMs - 5_000_000);
    expect(stamps).toEqual([0, 0, 0, 30, 30 + electionMaxMs]);
  });

  test("continue from the snapshot's stamp when the log is compacted", () => {
    const node = new TestNode({ log: stamped(5_000_000) });
    node.receive(append({ term: 1, prevLogIndex: 1, prevLogTerm: 1, commitIndex: 1 }));
    node.compactTo(1);
    expect(lastStamp(node.pass(hourMs).lead())).toBe(5_000_000);
  });

  test("count a pause, or a clock set forward, for at most the longest election timeout", () => {
    const node = new TestNode({ log: stamped(5_000_000) }).lead();
    node.pass(hourMs).propose("a");
    expect(lastStamp(node)).toBe(5_000_000 + electionMaxMs);
  });

  test("count all time while the leader only sends heartbeats", () => {
    const cluster = new Cluster();
    cluster.elect("n1");
    const before = stampNow(cluster, "n1");
    cluster.run(hourMs / 10);
    expect(stampNow(cluster, "n1")).toBe(before + hourMs / 10);
  });
});

describe("without a leader", () => {
  test.each(["n1", "n2"])("cluster time stops, whether the next leader, %s, led before or not", (next) => {
    const cluster = new Cluster();
    cluster.elect("n1");
    const before = stampNow(cluster, "n1");
    const all = [...cluster.nodes.keys()];
    cluster.crash(...all);
    cluster.nowMs += hourMs;
    cluster.restart(...all);
    cluster.elect(next);
    expect(lastStamp(cluster.node(next))).toBe(before);
  });

  test("cluster time stops for a leader that has lost its majority", () => {
    const cluster = new Cluster();
    cluster.elect("n1");
    const before = stampNow(cluster, "n1");
    cluster.partition("n1");
    cluster.crash("n2");
    cluster.run(hourMs / 100);
    cluster.heal();
    cluster.elect("n1");
    expect(lastStamp(cluster.node("n1")) - before).toBeLessThanOrEqual(2 * electionMaxMs);
  });
});

describe("a change of leader", () => {
  test("keeps the time that the previous leader has measured since its last entry", () => {
    const cluster = new Cluster();
    cluster.elect("n1");
    const before = stampNow(cluster, "n1");
    cluster.run(hourMs / 10);
    cluster.crash("n1");
    cluster.elect("n2");
    const lostMs = before + hourMs / 10 - lastStamp(cluster.node("n2"));
    expect(lostMs).toBeGreaterThanOrEqual(0);
    expect(lostMs).toBeLessThanOrEqual(cluster.node("n2").options.heartbeatMs);
  });

  /**
   * A node that has heard from n2, the leader of term 1, that the time is 9,000. The last stamp in its log is 5,000.
   */
  function informed(): TestNode {
    const node = new TestNode({ log: stamped(5_000) });
    node.receive(heartbeat({ term: 1, round: 1, timeMs: 9_000 }));
    return node.pass(1_000);
  }

  test("continues from the previous leader's heartbeat in the next term", () => {
    expect(lastStamp(informed().lead())).toBe(9_000);
  });

  test("ignores that heartbeat when another node may have led in between, even without an entry", () => {
    const node = informed();
    node.receive(requestVote({ from: "n3", term: 2, lastLogIndex: 1, lastLogTerm: 1 }));
    expect(node.raft).toMatchObject({ term: 2, vote: "n3" });
    expect(lastStamp(node.pass(1_000).lead())).toBe(5_000);
    expect(node.raft.term).toBe(3);
  });

  test("ignores that heartbeat after a failed election of its own, because another node may have won that term", () => {
    const node = informed();
    node.turn(() => node.raft.campaign(node.nowMs));
    node.receive(voteReply({ preVote: true, term: 2 }));
    expect(node.raft).toMatchObject({ role: "candidate", term: 2 });
    node.expire();
    expect(lastStamp(node.lead())).toBe(5_000);
  });

  test("continues from the log when its last entry is later than the heartbeat", () => {
    const node = informed();
    const newer = { ...entry(2, 1), timeMs: 9_500 };
    node.receive(append({ term: 1, prevLogIndex: 1, prevLogTerm: 1, entries: [newer], round: 1 }));
    expect(lastStamp(node.pass(1_000).lead())).toBe(9_500);
  });

  test("is not affected by delayed heartbeats", () => {
    const node = informed();
    node.receive(heartbeat({ term: 1, round: 0, timeMs: 7_000 }));
    // After a failed election it no longer knows which of the leader's heartbeats was the latest.
    node.pass(1_000).turn(() => node.raft.campaign(node.nowMs));
    node.receive(heartbeat({ term: 1, round: 0, timeMs: 8_000 }));
    expect(lastStamp(node.pass(1_000).lead())).toBe(9_000);
  });

  test.each([false, true])(
    "counts nothing that the previous leader has not counted, if that was heard again, woken before: %s",
    (woken) => {
      const node = new TestNode({ log: stamped(5_000) });
      node.receive(append({ term: 1, prevLogIndex: 1, prevLogTerm: 1, commitIndex: 1, round: 1 }));
      node.receive(heartbeat({ term: 1, round: 2, timeMs: 9_000, commitIndex: 1, quiesce: true }));
      expect(node.raft.quiescent).toBe(true);
      node.pass(hourMs);
      if (woken) node.turn(() => node.raft.wake("n2", node.nowMs));
      // The leader was not quiescent, but stood still for most of the time.
      const late = { ...entry(2, 1), timeMs: 9_100 };
      node.receive(append({ term: 1, prevLogIndex: 1, prevLogTerm: 1, entries: [late], commitIndex: 1, round: 3 }));
      expect(lastStamp(node.pass(1_000).lead())).toBe(9_100);
      expect(node.raft.term).toBe(2);
    },
  );

  test("does not continue from a stored time that the leader has corrected", () => {
    const node = new TestNode({ log: stamped(5_000) });
    node.receive(heartbeat({ term: 1, round: 2, timeMs: 9_000, commitIndex: 1, quiesce: true }));
    node.pass(hourMs).turn(() => node.raft.wake("n2", node.nowMs));
    expect(node.disk.time).toEqual({ term: 1, timeMs: 9_000 + hourMs });
    node.receive(heartbeat({ term: 1, round: 3, timeMs: 9_100, commitIndex: 1 }));
    node.restart();
    expect(lastStamp(node.pass(1_000).lead())).toBe(9_100);
  });

  test("does not count the time between stepping down and the next election", () => {
    const node = new TestNode({ log: stamped(5_000) }).lead();
    while (node.raft.role === "leader") node.expire();
    const ledMs = node.nowMs;
    expect(lastStamp(node.pass(electionMaxMs / 2).lead())).toBe(5_000 + ledMs);
  });

  test("never decreases the stamps, however often it happens and whatever is lost", () => {
    const cluster = new Cluster({ voters: 5, seed: 7 });
    let previous = 0;
    for (let change = 0; change < 40; change += 1) {
      const id = `n${1 + (change % 5)}`;
      cluster.heal();
      cluster.elect(id);
      cluster.propose(id, `${change}`);
      if (change % 3 > 0) cluster.partition(id);
      cluster.run(change * 17);
      const log = cluster.node(id).disk.wholeLog;
      for (const [position, { timeMs }] of log.entries()) {
        expect(timeMs).toBeGreaterThanOrEqual(log[position - 1]?.timeMs ?? 0);
      }
      expect(lastStamp(cluster.node(id))).toBeGreaterThanOrEqual(previous);
      previous = cluster.witness.committed.at(-1)?.timeMs ?? 0;
    }
    cluster.recovers();
  });
});

describe("a quiescent node", () => {
  const rest = { term: 3, led: false, timeMs: 5_000.5, sinceMs: 1_000_000 };

  const beforeTimerMs = 5_000 + hourMs - 40 * electionMaxMs;

  /** Restarted from what it had stored, with a timer in an hour. */
  function restarted(): ClusterTime {
    const time = new ClusterTime(rest, new ElectionTiming(testOptions), new OtherClocks(testOptions));
    time.timerMs = 5_000 + hourMs;
    return time;
  }

  test("counts as much if a deploy has brought work that is due at once", () => {
    const time = restarted();
    [time.timerMs, time.leaseEndMs] = [0, time.timerMs];
    expect([1, 2].map((hours) => time.read(1_000_000 + hours * hourMs))).toEqual([5_000 + hourMs, beforeTimerMs]);
  });

  test("counts time by the wall clock, across a restart", () => {
    const time = restarted();
    expect(time.quiescentState).toEqual(rest);
    expect(time.timerAtMs).toBe(1_000_000 + hourMs - 0.5);
    expect(time.read(1_000_010)).toBe(5_010);
    time.lead(4, 4_000, 1_000_060);
    expect(time.read(1_000_060)).toBe(5_060);
  });

  test("counts nothing when the clock was set back", () => {
    const time = restarted();
    expect(time.read(999_000)).toBe(5_000);
    time.lead(4, 4_000, 999_000);
    expect(time.read(999_100)).toBe(5_100);
  });

  test("counts until shortly before a timer that is long overdue", () => {
    const time = restarted();
    const latestMs = hourMs + 20 * electionMaxMs;
    expect(time.read(1_000_000 + latestMs - 1)).toBe(5_000 + latestMs - 1);
    expect(time.read(1_000_000 + latestMs + 1)).toBe(beforeTimerMs);
    time.lead(4, 4_000, 1_000_000 + 24 * hourMs);
    expect(time.read(1_000_000 + 24 * hourMs)).toBe(beforeTimerMs);
  });

  test("counts no short rest if the next leader skips a term", () => {
    const time = restarted();
    time.lead(5, 4_000, 1_000_060);
    expect(time.read(1_000_060)).toBe(4_000);
  });

  test("need not store its state again when only the network's delay differs", () => {
    expect(sameQuiescentState(rest, { ...rest, timeMs: 5_100, sinceMs: 1_000_050 }, 50)).toBe(true);
    expect(sameQuiescentState(rest, { ...rest, timeMs: 5_100, sinceMs: 1_000_020 }, 50)).toBe(false);
    expect(sameQuiescentState(rest, { ...rest, term: 4 }, 50)).toBe(false);
    expect(sameQuiescentState(rest, { ...rest, led: true }, 50)).toBe(false);
    expect(sameQuiescentState(rest, false, 50)).toBe(false);
    expect(sameQuiescentState(false, false, 50)).toBe(true);
  });
});

test("a follower's copy of an entry keeps the leader's stamp", () => {
  const cluster = new Cluster({ logs: { n1: logOf([1]), n2: logOf([1]), n3: logOf([1]) } });
  cluster.elect("n1");
  const stamp = stampNow(cluster, "n1");
  expect(["n2", "n3"].map((id) => lastStamp(cluster.node(id)))).toEqual([stamp, stamp]);
});

describe("a leader whose clock lags", () => {
  const marginMs = 40;

  /** Leads from cluster time 1,000 on, at the time 0 of its clock. */
  function leading(): ClusterTime {
    const time = new ClusterTime(false, new ElectionTiming(testOptions), new OtherClocks(testOptions), marginMs);
    time.lead(1, 1000, 0);
    return time;
  }

  test("counts by other clocks, and does not count that time again when its own jumps", () => {
    const time = leading();
    for (const readingMs of [30, 60, 50, 90]) time.observeClock(readingMs, 0);
    expect([0, 90, 100].map((nowMs) => time.read(nowMs))).toEqual([1090, 1090, 1100]);
  });

  test.each([
    [5000, marginMs],
    [hourMs, 0],
    [Number.NaN, 0],
  ])("takes from a clock that is %d ms ahead %d ms", (aheadMs, countedMs) => {
    const time = leading();
    time.observeClock(aheadMs, 0);
    expect(time.read(0)).toBe(1000 + countedMs);
  });

  test("counts three quarters of the margin while an entry is uncommitted, in jumps or in small steps", () => {
    const time = leading();
    time.uncommittedMs = time.read(0);
    for (const readingMs of [30, 60]) time.observeClock(readingMs, 0);
    expect([0, 150, 170].map((nowMs) => time.read(nowMs))).toEqual([1030, 1030, 1030]);
    time.uncommittedMs = Number.POSITIVE_INFINITY;
    expect(time.read(190)).toBe(1050);
  });

  test("stays within the margin if a clock that is slightly ahead follows its jump", () => {
    const time = leading();
    time.uncommittedMs = time.read(0);
    time.observeClock(3000, 0);
    time.uncommittedMs = Number.POSITIVE_INFINITY;
    time.observeClock(3000 + marginMs / 4, 3000);
    expect(time.read(3000)).toBe(1000 + marginMs);
  });
});

test("a leader counts no time twice if an event goes on with an earlier reading of its clock", () => {
  const time = new ClusterTime(false, new ElectionTiming(testOptions), new OtherClocks(testOptions));
  time.lead(1, 5000, 100);
  const readings = [110, 100, 110, 105, 120].map((nowMs) => time.read(nowMs));
  expect(readings).toEqual([5010, 5010, 5010, 5010, 5020]);
});
