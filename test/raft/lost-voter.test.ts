/** Elections in which a voter never replies. */

import { describe, expect, test } from "vitest";
import { group, heartbeat, requestVote, voteReply } from "./build.ts";
import { Cluster } from "./cluster.ts";
import { TestNode } from "./test-node.ts";

test("a node that has given way to a better candidate does not campaign again for a lagging follower", () => {
  const cluster = new Cluster({ voters: 5 });
  cluster.elect("n5");
  cluster.run(250);
  cluster.lose = ({ to }) => to === "n3" || to === "n4";
  cluster.propose("n5", "last");
  cluster.deliver();
  cluster.heal();
  cluster.crash("n5");
  for (const { id } of cluster.running) {
    cluster.act(id, (node) => node.turn(() => node.raft.leaderFailed(cluster.nowMs)));
  }
  for (const sender of ["n1", "n3"]) {
    cluster.deliverAt(cluster.network.findIndex(({ from, to }) => from === sender && to === "n2"));
    expect(cluster.node("n2").raft.role).toBe("follower");
  }
  cluster.deliver();
  expect(cluster.leader.raft).toMatchObject({ id: "n1", term: 2 });
});

describe("a candidate of five voters", () => {
  /** n2, whose leader n5 has failed. */
  function preCandidate(): TestNode {
    const node = new TestNode({ id: "n2", configuration: group(5) });
    node.receive(heartbeat({ from: "n5", to: "n2", term: 1 }));
    node.turn(() => node.raft.leaderFailed(node.nowMs));
    return node;
  }

  function grantPreVotes(node: TestNode, ...voters: readonly string[]): void {
    const term = node.raft.term + 1;
    for (const from of voters) node.receive(voteReply({ from, to: "n2", term, preVote: true }));
  }

  function vote(node: TestNode, from: string, granted: boolean): void {
    node.receive(voteReply({ from, to: "n2", term: node.raft.term, granted }));
  }

  /** n3 and n4 grant its pre-vote, and only n3 its vote. Returns its role afterwards. */
  function split(node: TestNode, rival?: string): string {
    grantPreVotes(node, "n3", "n4");
    if (rival !== undefined) node.receive(requestVote({ from: rival, to: "n2", term: node.raft.term }));
    vote(node, "n3", true);
    vote(node, "n4", false);
    return node.raft.role;
  }

  test("waits after a refusal for a voter that has replied to its pre-vote", () => {
    const node = preCandidate();
    grantPreVotes(node, "n3", "n4", "n1");
    vote(node, "n3", true);
    vote(node, "n4", false);
    vote(node, "n1", true);
    expect(node.raft).toMatchObject({ role: "leader", term: 2 });
  });

  test("tries again without the silent voters, but only twice before it has heard its rival", () => {
    const node = preCandidate();
    expect([split(node), split(node), split(node)]).toEqual(["preCandidate", "preCandidate", "candidate"]);
    node.receive(requestVote({ from: "n4", to: "n2", term: node.raft.term }));
    expect(node.raft.role).toBe("preCandidate");
  });

  test("waits for the reply of a rival, which may be about to win", () => {
    const node = preCandidate();
    expect(split(node, "n5")).toBe("candidate");
    vote(node, "n5", false);
    expect(node.raft.role).toBe("preCandidate");
  });

  test("leaves the retry to a rival that goes first, and can still win", () => {
    const node = preCandidate();
    expect(split(node, "n1")).toBe("candidate");
    vote(node, "n1", false);
    vote(node, "n5", true);
    expect(node.raft.role).toBe("leader");
  });

  test("keeps the first cause through retries and timeouts, until it knows a leader", () => {
    const node = preCandidate();
    split(node);
    node.expire();
    expect(node.raft.elections.cause).toBe("leader_unreachable");
    node.receive(heartbeat({ from: "n1", to: "n2", term: node.raft.term + 1 }));
    node.expire();
    expect(node.raft.elections.cause).toBe("timeout");
  });
});
