/** Time and timers in a quiescent group, in memory and evicted. */

import { describe, expect, test } from "vitest";
import type { QuiescentState } from "../../src/raft/cluster-time.ts";
import type { NodeId } from "../../src/raft/entry.ts";
import { textOf } from "./build.ts";
import { Cluster, type ClusterSettings } from "./cluster.ts";

const idleAfterMs = 100;
const hourMs = 3_600_000;
const never = Number.POSITIVE_INFINITY;

interface Resting {
  readonly cluster: Cluster;
  /** When the timer is due, in cluster time. The simulated clock shows the same time as long as nothing fails. */
  readonly timerMs: number;
}

/** A quiescent group led by `n1`, with a timer in this many milliseconds. */
function resting(inMs: number, settings: ClusterSettings = {}): Resting {
  const cluster = new Cluster({ ...settings, timers: true, options: { idleAfterMs, ...settings.options } });
  cluster.elect("n1");
  const timerMs = cluster.nowMs + inMs;
  cluster.propose("n1", `timer ${timerMs}`);
  cluster.run(5 * idleAfterMs);
  expect(cluster.running.every(({ raft }) => raft.quiescent)).toBe(true);
  return { cluster, timerMs };
}

/** The stamps at which the group's timers have fired, from all nodes. */
function rings(cluster: Cluster): number[] {
  return cluster.witness.committed.filter((entry) => textOf(entry) === "ring").map(({ timeMs }) => timeMs);
}

function others(cluster: Cluster, ...ids: readonly NodeId[]): NodeId[] {
  return [...cluster.nodes.keys()].filter((id) => !ids.includes(id));
}

/** The stamp that a command gets from the current leader. */
function stampNow(cluster: Cluster): number {
  cluster.propose(cluster.leader.id, "now");
  cluster.deliver();
  return cluster.leader.disk.applied.at(-1)!.timeMs;
}

function wake(cluster: Cluster, id: NodeId, suspect: NodeId | null = null): void {
  cluster.act(id, (node) => node.turn(() => node.raft.wake(suspect, cluster.nowMs)));
  cluster.deliver();
}

describe("a quiescent group with a timer", () => {
  test.each([1, 3, 5])(
    "of %i voters and a learner does nothing until it is due, and becomes quiescent again afterwards",
    (voters) => {
      const { cluster, timerMs } = resting(hourMs, { voters, learners: 1 });
      const sent = cluster.history.length;
      expect(Math.min(...cluster.running.map(({ raft }) => raft.deadlineMs))).toBe(timerMs);
      expect(cluster.node("l1").raft.deadlineMs).toBe(never);
      cluster.run(timerMs - 1 - cluster.nowMs);
      expect(cluster.history).toHaveLength(sent);
      cluster.run(5 * idleAfterMs);
      expect(rings(cluster)).toEqual([timerMs]);
      expect(cluster.leader).toMatchObject({ id: "n1", raft: { term: 1 } });
      expect(cluster.running.map(({ raft }) => raft.deadlineMs)).toEqual(cluster.running.map(() => never));
    },
  );

  test("wakes once for each of several timers", () => {
    const { cluster, timerMs } = resting(hourMs);
    cluster.propose("n1", `timer ${timerMs + hourMs}`, `timer ${timerMs + 1.5 * hourMs}`);
    cluster.run(3 * hourMs);
    expect(rings(cluster)).toEqual([timerMs, timerMs + hourMs, timerMs + 1.5 * hourMs]);
    expect(cluster.leader.raft.term).toBe(1);
  });

  test("handles it in time although all nodes were evicted, by the node that led", () => {
    const { cluster, timerMs } = resting(hourMs);
    const sent = cluster.history.length;
    cluster.evict(...cluster.nodes.keys());
    cluster.run(timerMs - 1 - cluster.nowMs);
    expect(cluster.history).toHaveLength(sent);
    cluster.run(5 * idleAfterMs);
    expect(rings(cluster)).toEqual([timerMs]);
    expect(cluster.leader).toMatchObject({ id: "n1", raft: { term: 2 } });
    expect(cluster.running.map(({ raft }) => raft.deadlineMs)).toEqual(cluster.running.map(() => never));
  });

  test.each([false, true])("handles it although its leader is gone, evicted before: %s", (evicted) => {
    const { cluster, timerMs } = resting(hourMs);
    if (evicted) cluster.evict(...cluster.nodes.keys());
    cluster.crash("n1");
    const { electionMaxMs } = cluster.node("n2").options;
    const sent = cluster.history.length;
    cluster.run(timerMs - cluster.nowMs + 4 * electionMaxMs);
    expect(cluster.history).toHaveLength(sent);
    cluster.run(4 * electionMaxMs);
    const [rung = never, ...more] = rings(cluster);
    expect(more).toEqual([]);
    expect(rung).toBeGreaterThanOrEqual(timerMs);
    expect(rung).toBeLessThanOrEqual(timerMs + 8 * electionMaxMs);
    cluster.restart("n1");
    cluster.run(hourMs);
    expect(rings(cluster)).toEqual([rung]);
  });

  test("handles it once although its leader is late, and others have started to handle it", () => {
    const { cluster, timerMs } = resting(hourMs);
    const { electionMaxMs } = cluster.node("n2").options;
    cluster.nowMs = timerMs + 5 * electionMaxMs;
    for (const id of others(cluster, "n1")) cluster.tick(id);
    cluster.tick("n1");
    cluster.run(hourMs);
    expect(rings(cluster)).toHaveLength(1);
    expect(rings(cluster)[0]).toBeGreaterThanOrEqual(timerMs);
  });

  test("handles it after an outage, as soon as there is a majority again", () => {
    const { cluster, timerMs } = resting(hourMs);
    cluster.partition("n1");
    cluster.partition("n2");
    cluster.run(2 * hourMs);
    expect(rings(cluster)).toEqual([]);
    cluster.heal();
    cluster.run(1_000);
    const [rung = never, ...more] = rings(cluster);
    expect(more).toEqual([]);
    expect(rung).toBeGreaterThanOrEqual(timerMs);
  });

  test("does not handle it by a node that its host forbids to lead", () => {
    const { cluster } = resting(hourMs);
    const node = cluster.node("n2");
    cluster.act("n2", () => node.turn(() => node.raft.forbidElections(true, cluster.nowMs)));
    expect(node.raft.deadlineMs).toBe(never);
  });
});

describe("hazard-52 alarms of a quiescent group", () => {
  test("that fire early, twice or late change nothing but the time", () => {
    const { cluster, timerMs } = resting(hourMs);
    cluster.evict(...cluster.nodes.keys());
    for (const fraction of [0.5, 0.5, 0.999]) {
      cluster.nowMs = timerMs - (1 - fraction) * hourMs;
      const sent = cluster.history.length;
      for (const id of cluster.nodes.keys()) cluster.tick(id);
      expect(cluster.history).toHaveLength(sent);
    }
    cluster.nowMs = timerMs + 150;
    for (let time = 0; time < 3; time += 1) cluster.tick("n1");
    cluster.run(5 * idleAfterMs);
    expect(rings(cluster)).toEqual([timerMs + 150]);
  });
});

describe("the time in which a group is quiescent", () => {
  test("counts, whichever node is woken first and leads the next term, even if all were evicted", () => {
    for (const id of ["n1", "n2", "n3"]) {
      const { cluster } = resting(hourMs);
      cluster.evict(...cluster.nodes.keys());
      cluster.run(hourMs / 2);
      wake(cluster, id);
      expect(cluster.leader).toMatchObject({ id, raft: { term: 2 } });
      expect(stampNow(cluster)).toBe(cluster.nowMs);
    }
  });

  test("counts when the leader is lost meanwhile, until the first request", () => {
    const { cluster } = resting(hourMs);
    cluster.crash("n1");
    cluster.run(hourMs / 2);
    wake(cluster, "n2", "n1");
    expect(cluster.leader.id).toBe("n2");
    expect(stampNow(cluster)).toBe(cluster.nowMs);
  });

  test("ends for a follower that receives a read, and does not count while it waits for a lost leader", () => {
    const { cluster } = resting(hourMs);
    cluster.crash("n1");
    cluster.run(hourMs / 4);
    const askedAtMs = cluster.nowMs;
    cluster.read("n2");
    cluster.run(1_000);
    expect(cluster.leader).toMatchObject({ id: "n2", raft: { term: 2 } });
    expect(cluster.witness.committed.at(-1)).toMatchObject({ kind: "noop", timeMs: askedAtMs });
  });

  test("ends for a leader with the first request, and from then on a pause counts no more than usual", () => {
    const { cluster } = resting(hourMs);
    const stampMs = stampNow(cluster);
    cluster.nowMs += hourMs / 4;
    expect(stampNow(cluster)).toBe(stampMs + cluster.node("n1").options.electionMaxMs);
    expect(cluster.running.map(({ disk }) => disk.quiescent)).toEqual([false, false, false]);
  });

  test("ends for a node that its host allows to start elections", () => {
    const { cluster } = resting(hourMs);
    cluster.campaign("n2");
    expect(cluster.node("n2").disk.quiescent).toBe(false);
  });

  test("counts no longer after a request that found no leader", () => {
    const { cluster } = resting(hourMs);
    cluster.crash("n1");
    cluster.partition("n2");
    cluster.run(hourMs / 4);
    const askedAtMs = cluster.nowMs;
    wake(cluster, "n2", "n1");
    cluster.run(hourMs / 4);
    expect(cluster.node("n2").raft).toMatchObject({ term: 1, quiescent: false });
    cluster.heal();
    cluster.run(1_000);
    expect(cluster.leader).toMatchObject({ id: "n2", raft: { term: 2 } });
    expect(cluster.witness.committed.at(-1)).toMatchObject({ kind: "noop", timeMs: askedAtMs });
  });

  test("counts but for a constant if a leader in between has committed nothing", () => {
    const { cluster } = resting(hourMs, { voters: 5 });
    cluster.crash("n1");
    cluster.run(hourMs / 4);
    // n3 and n4 elect n2, which is gone before any node receives its first entry.
    cluster.lose = ({ type, from }) => type === "appendEntries" && from === "n2";
    wake(cluster, "n2", "n1");
    expect(cluster.node("n2").raft).toMatchObject({ role: "leader", term: 2 });
    cluster.crash(...cluster.nodes.keys());
    cluster.lose = () => false;
    cluster.nowMs += hourMs / 4;
    cluster.restart("n1", "n3", "n5");
    const wokenAtMs = cluster.nowMs;
    wake(cluster, "n1");
    cluster.elect("n1");
    expect(cluster.node("n1").raft.term).toBeGreaterThan(2);
    expect(cluster.node("n1").disk.wholeLog.at(-1)!.timeMs).toBe(wokenAtMs - maxLossOf(cluster));
  });

  test("ends shortly before the timer for a leader that stood still beyond it", () => {
    const { cluster, timerMs } = resting(hourMs);
    const leftMs = maxLossOf(cluster);
    cluster.nowMs = timerMs + hourMs;
    cluster.tick("n1");
    cluster.run(leftMs - 1);
    expect(rings(cluster)).toEqual([]);
    cluster.run(leftMs);
    expect(rings(cluster)).toEqual([timerMs]);
    expect(cluster.leader).toMatchObject({ id: "n1", raft: { term: 1 } });
  });

  test("ends shortly before the timer if no node was up when that was due: that was an outage", () => {
    const { cluster, timerMs } = resting(hourMs);
    const all = [...cluster.nodes.keys()];
    cluster.crash(...all);
    cluster.nowMs = timerMs + hourMs;
    cluster.restart(...all);
    cluster.tick("n1");
    cluster.deliver();
    expect(cluster.leader).toMatchObject({ id: "n1", raft: { term: 2 } });
    cluster.run(1_000);
    expect(rings(cluster)).toEqual([]);
    cluster.run(maxLossOf(cluster) - 1_001);
    expect(rings(cluster)).toEqual([]);
    cluster.run(1_000);
    expect(rings(cluster)).toEqual([timerMs]);
  });

  test("counts for a follower that wakes without a majority, and restarts before it is elected", () => {
    const { cluster } = resting(hourMs);
    cluster.crash("n1", "n3");
    cluster.run(hourMs / 4);
    const askedAtMs = cluster.nowMs;
    wake(cluster, "n2", "n1");
    cluster.crash("n2");
    cluster.nowMs += hourMs / 4;
    cluster.restart("n2", "n3");
    cluster.elect("n2");
    expect(cluster.witness.committed.at(-1)).toMatchObject({ kind: "noop", timeMs: askedAtMs });
  });
});

function maxLossOf(cluster: Cluster): number {
  return 40 * cluster.node("n1").options.electionMaxMs;
}

describe("a leader that keeps its term", () => {
  const options = { keepLeader: true };

  test("commits after a restart of all nodes, without an election", () => {
    const { cluster } = resting(hourMs, { options });
    cluster.evict("n1", "n2", "n3");
    cluster.propose("n1", "later");
    cluster.deliver();
    expect([cluster.leader.raft.term, cluster.applied("n3").at(-1)]).toEqual([1, "later"]);
  });

  test("confirms no read by the late replies to its former instance", () => {
    const { cluster } = resting(hourMs, { options });
    const late = cluster.history.filter(({ type }) => type === "heartbeatReply");
    cluster.evict("n1", "n2", "n3");
    cluster.partition("n1");
    cluster.elect("n2");
    cluster.propose("n2", "later");
    cluster.deliver();
    const context = cluster.read("n1");
    cluster.heal();
    cluster.hold(() => true);
    cluster.put(...late);
    cluster.deliver();
    expect(cluster.node("n1").reads.map((read) => read.context)).not.toContain(context);
  });

  test("does not after a restart without the setting", () => {
    const { cluster } = resting(hourMs, { options });
    Object.assign(cluster.node("n1").options, { keepLeader: false });
    cluster.evict("n1");
    cluster.tick("n1");
    expect(cluster.node("n1").raft.role).toBe("follower");
  });
});

test("a leader that restarts with a lagging clock does not count the lag as time", () => {
  const { cluster } = resting(hourMs, { options: { keepLeader: true } });
  const node = cluster.node("n1");
  const { sinceMs, timeMs } = node.raft.clusterTime.quiescentState as QuiescentState;
  node.nowMs = sinceMs - 50;
  node.restart();
  node.raft.clusterTime.resume(node.nowMs);
  expect(node.raft.clusterTime.read(sinceMs + 10)).toBe(Math.floor(timeMs + 10));
});
