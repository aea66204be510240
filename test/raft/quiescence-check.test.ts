/** How a quiescent node finds out that the others have continued without it. */

import { describe, expect, test } from "vitest";
import type { NodeId } from "../../src/raft/entry.ts";
import { Cluster, type ClusterSettings } from "./cluster.ts";

const idleAfterMs = 100;
const everyMs = 10_000;

/** A quiescent group led by `n1`. */
function quiescent(settings: ClusterSettings = {}): Cluster {
  const cluster = new Cluster({ ...settings, options: { idleAfterMs, ...settings.options } });
  cluster.elect("n1");
  cluster.propose("n1", "a");
  cluster.run(5 * idleAfterMs);
  expect(cluster.running.every(({ raft }) => raft.quiescent)).toBe(true);
  return cluster;
}

/** The node has subscribers from now on. */
function serve(cluster: Cluster, id: NodeId): void {
  cluster.act(id, ({ raft }) => raft.setCheckInterval(everyMs));
}

function isInTouch(cluster: Cluster, id: NodeId): boolean {
  return cluster.node(id).raft.isInTouch(cluster.nowMs);
}

/** The others write a command without this node. */
function writeWithout(cluster: Cluster, id: NodeId): void {
  cluster.partition(id);
  const [asked = ""] = [...cluster.nodes.keys()].filter((other) => other !== id);
  cluster.act(asked, (node) => node.turn(() => node.raft.wake(id, cluster.nowMs)));
  cluster.run(500);
  cluster.propose(cluster.leader.id, "b");
  cluster.deliver();
}

describe.each(["n1", "n2", "l1"])("%s, quiescent and with subscribers,", (id) => {
  test.each([false, true])("proves that it is up to date and wakes no node, the others evicted: %s", (evicted) => {
    const cluster = quiescent({ learners: 1 });
    serve(cluster, id);
    if (evicted) cluster.evict(...[...cluster.nodes.keys()].filter((other) => other !== id));
    const sent = cluster.history.length;
    cluster.run(10 * everyMs + 1000);
    const messages = cluster.history.slice(sent);
    expect(new Set(messages.map(({ type }) => type))).toEqual(new Set(["requestVote", "voteReply"]));
    expect(messages).toHaveLength(10 * 2 * (id === "l1" ? 3 : 2));
    expect(cluster.running.every(({ raft }) => raft.quiescent && raft.term === 1)).toBe(true);
    expect(isInTouch(cluster, id)).toBe(true);
  });

  test("notices that it is cut off, and gets the missing entries when it is back", () => {
    const cluster = quiescent({ learners: 1 });
    serve(cluster, id);
    writeWithout(cluster, id);
    cluster.run(everyMs + 8000);
    expect(isInTouch(cluster, id)).toBe(false);
    cluster.run(20 * everyMs);
    expect(isInTouch(cluster, id)).toBe(false);
    cluster.heal();
    cluster.run(2 * everyMs);
    expect([isInTouch(cluster, id), cluster.applied(id)]).toEqual([true, ["a", "b"]]);
  });

  test.each([false, true])(
    "gets the entries that it missed while it was cut off for a moment, the others evicted: %s",
    (evicted) => {
      const cluster = quiescent({ learners: 1 });
      serve(cluster, id);
      writeWithout(cluster, id);
      cluster.run(2000);
      const others = [...cluster.nodes.keys()].filter((other) => other !== id);
      expect(others.every((other) => cluster.node(other).raft.quiescent)).toBe(true);
      if (evicted) cluster.evict(...others);
      cluster.heal();
      expect(cluster.applied(id)).toEqual(["a"]);
      cluster.run(everyMs + 8000);
      expect([isInTouch(cluster, id), cluster.applied(id)]).toEqual([true, ["a", "b"]]);
      cluster.run(8000);
      expect(cluster.running.filter(({ raft }) => !raft.quiescent)).toEqual([]);
    },
  );

  test("no longer counts as in touch when its alarm is late", () => {
    const cluster = quiescent({ learners: 1 });
    serve(cluster, id);
    cluster.nowMs += 2 * everyMs;
    expect(isInTouch(cluster, id)).toBe(false);
    cluster.tick(id);
    cluster.deliver();
    expect(isInTouch(cluster, id)).toBe(true);
  });
});

test("a learner that stores an entry without knowing that it is committed finds out, and applies it", () => {
  const cluster = new Cluster({ learners: 1, options: { idleAfterMs } });
  cluster.elect("n1");
  serve(cluster, "l1");
  cluster.run(50);
  cluster.propose("n1", "a");
  cluster.lose = ({ type, to }) => to === "l1" && type !== "voteReply";
  cluster.run(4 * everyMs);
  expect([isInTouch(cluster, "l1"), cluster.applied("l1")]).toEqual([true, ["a"]]);
});

test("the only voter of a group stays quiescent with subscribers", () => {
  const cluster = quiescent({ voters: 1, learners: 1 });
  serve(cluster, "n1");
  const sent = cluster.history.length;
  cluster.run(10 * everyMs + 1000);
  expect([cluster.history.length - sent, cluster.node("n1").raft.quiescent, isInTouch(cluster, "n1")]).toEqual([
    0,
    true,
    true,
  ]);
});

test("a quiescent minority does not consider itself up to date", () => {
  const cluster = quiescent({ voters: 5 });
  serve(cluster, "n2");
  cluster.partition("n1", "n2");
  cluster.run(everyMs + 8000);
  for (let step = 0; step < 100; step += 1) {
    expect(isInTouch(cluster, "n2")).toBe(false);
    cluster.run(50);
  }
});

test("a node that starts with subscribers checks at once", () => {
  const cluster = quiescent();
  cluster.run(50);
  cluster.evict("n2");
  serve(cluster, "n2");
  expect(cluster.node("n2").raft.deadlineMs).toBe(cluster.nowMs);
});

describe("a learner that is to be promoted, and was away when its group became quiescent,", () => {
  /** A quiescent group that has added learners to promote, some of them unreachable. */
  function waiting(voters: number, added: readonly NodeId[], away: readonly NodeId[]): Cluster {
    const cluster = new Cluster({ voters, spares: added.length, options: { idleAfterMs } });
    cluster.elect("n1");
    cluster.partition(...away);
    cluster.act("n1", (node) =>
      node.turn(() => {
        const changes = added.map((id) => ({ type: "addPromotable", id }) as const);
        expect(node.raft.proposeChange({ changes, transition: "auto" }, node.nowMs).accepted).toBe(true);
      }),
    );
    cluster.run(2000);
    const present = cluster.running.filter(({ id }) => !away.includes(id));
    expect(present.every(({ raft }) => raft.quiescent)).toBe(true);
    return cluster;
  }

  test.each([
    ["with its leader", []],
    ["whose nodes have left memory", ["n1", "n2", "n3"]],
  ])("is promoted when it is back, by a group %s", (_, evicted) => {
    const cluster = waiting(3, ["s1"], ["s1"]);
    cluster.evict(...evicted);
    cluster.run(20_000);
    cluster.heal();
    cluster.run(40_000);
    expect(cluster.leader.raft.configuration.voters).toEqual(["n1", "n2", "n3", "s1"]);
    expect(cluster.running.every(({ raft }) => raft.quiescent)).toBe(true);
  });

  test("is promoted when the leader is gone", () => {
    const cluster = waiting(3, ["s1"], ["s1"]);
    cluster.crash("n1");
    cluster.heal();
    cluster.run(20_000);
    expect(cluster.leader.raft.configuration.voters).toEqual(["n1", "n2", "n3", "s1"]);
  });

  test("costs next to nothing if it never returns", () => {
    const cluster = waiting(3, ["s1"], ["s1"]);
    const sent = cluster.history.length;
    cluster.run(24 * 3_600_000);
    expect(cluster.history.length - sent).toBeLessThan(500);
    expect(cluster.leader.raft.term).toBe(1);
  });

  test("does not wake the group while it can only be promoted together with another one", () => {
    const cluster = waiting(1, ["s1", "s2"], ["s2"]);
    const { heartbeatsSent } = cluster.leader.raft.counters;
    cluster.run(3_600_000);
    expect(cluster.leader.raft).toMatchObject({ quiescent: true, counters: { heartbeatsSent } });
    cluster.heal();
    cluster.run(3_600_000);
    expect(cluster.leader.raft.configuration.voters).toEqual(["n1", "s1", "s2"]);
  });
});
