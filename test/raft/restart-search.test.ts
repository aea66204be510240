/** Searches seeded groups, logs and orders of messages for a restart or loss of the leader that only a timer ends. */

import { expect, test } from "vitest";
import { isVoter, members } from "../../src/raft/configuration.ts";
import { voteResult } from "../../src/raft/quorum.ts";
import { Random } from "../simulation/core/random.ts";
import { isLong } from "../harness/extent.ts";
import { Cluster } from "./cluster.ts";
import type { TestNode } from "./test-node.ts";

const seeds = isLong ? 20_000 : 400;

/** Enough for several elections in a row. More messages mean that the candidates keep deposing each other. */
const maxMessagesPerPair = 20;

/** Elects any node, which then sends entries that reach only some followers. It may lose the last one itself. */
function leadUnevenly(cluster: Cluster, random: Random, prepare = (_leader: string): void => {}): string {
  const nodes = members(cluster.configuration);
  const leader = random.pick(cluster.configuration.voters);
  cluster.elect(leader);
  prepare(leader);
  cluster.run(random.pick([0, 250]));
  cluster.evict(...nodes.filter((id) => id !== leader && random.next() < 0.3));
  cluster.run(10);
  const behind = new Set<string>();
  cluster.lose = ({ to }) => behind.has(to);
  for (let left = random.below(4); left > 0; left -= 1) {
    cluster.deliver();
    for (const id of nodes) if (id !== leader && random.next() < 0.25) behind.add(id);
    if (left === 1 && random.next() < 0.6) cluster.node(leader).losesPower = () => "before the write";
    cluster.propose(leader, `entry ${left}`);
  }
  // Otherwise the last appends are still in flight during the election.
  if (random.next() < 0.5) cluster.deliver();
  cluster.heal();
  return leader;
}

/** Returns a function that picks the next message: any at all, or the first to arrive over links of fixed lengths. */
function orderOf(cluster: Cluster, random: Random): () => number {
  if (random.next() < 0.5) return () => random.below(cluster.network.length);
  const [lengths, arrivals] = [new Map<string, number>(), new Map<object, number>()];
  let now = 0;
  return () => {
    const times = cluster.network.map((message) => {
      const link = [message.from, message.to].toSorted().join();
      if (!lengths.has(link)) lengths.set(link, random.next() ** 2);
      if (!arrivals.has(message)) arrivals.set(message, now + lengths.get(link)!);
      return arrivals.get(message)!;
    });
    now = Math.min(...times);
    return times.indexOf(now);
  };
}

/** Restarts the leader and some followers. Requests reach them at any moment, and the clock stands still. */
function electsWithoutTimer(count: number, seed: number, hasLateHeartbeats = false): boolean {
  const [cluster, random] = [new Cluster({ voters: count, seed }), new Random(seed, "restart")];
  const leader = leadUnevenly(cluster, random);
  if (hasLateHeartbeats && cluster.running.includes(cluster.node(leader))) {
    cluster.nowMs += 10;
    cluster.tick(leader);
  }
  const share = random.pick([0, 0.3, 1]);
  const restarted = cluster.configuration.voters.filter((id) => id === leader || random.next() < share);
  cluster.evict(...restarted);
  const asked = restarted.filter((id) => id === leader || random.next() < 0.5);
  return settles(cluster, random, asked, (node) => node.raft.wake(null, cluster.nowMs));
}

/** Delivers all messages, and a request to each asked node at any moment. Returns whether all then follow a working leader. */
function settles(cluster: Cluster, random: Random, asked: string[], request: (node: TestNode) => void): boolean {
  const next = orderOf(cluster, random);
  for (let steps = 0; asked.length + cluster.network.length > 0; steps += 1) {
    if (steps > maxMessagesPerPair * cluster.nodes.size ** 2) return false;
    if (asked.length > 0 && (cluster.network.length === 0 || random.next() < 0.4)) {
      const [id] = asked.splice(random.below(asked.length), 1);
      cluster.act(id!, (node) => node.turn(() => request(node)));
    } else {
      cluster.deliverAt(next());
    }
  }
  const elected = cluster.running.find(({ raft }) => raft.role === "leader")?.raft;
  return cluster.running.every(
    ({ raft }) => raft.term === elected?.term && elected.log.commitIndex === elected.log.lastIndex,
  );
}

/** Commits a joint configuration in which all learners become voters, and one voter leaves. */
function enterJoint(cluster: Cluster, random: Random, leader: string): void {
  const { voters, learners } = cluster.configuration;
  const changes = [
    ...learners.map((id) => ({ type: "addVoter", id }) as const),
    { type: "remove", id: random.pick(voters) } as const,
  ];
  cluster.act(leader, (node) =>
    node.turn(() => node.raft.proposeChange({ changes, transition: "explicit" }, cluster.nowMs)),
  );
  cluster.run(20);
  expect(cluster.node(leader).raft.configuration.outgoing).toEqual(voters);
}

/** Crashes some followers for good, and leaves a majority. */
function loseFollowers(cluster: Cluster, random: Random, leader: string): void {
  const { configuration } = cluster.node(leader).raft;
  const share = random.pick([0, 0.3, 1]);
  const followers = members(configuration).filter((id) => id !== leader);
  while (followers.length > 0) {
    const [id] = followers.splice(random.below(followers.length), 1);
    const remains = (voter: string): boolean => voter !== id && !cluster.node(voter).down;
    if (random.next() < share && voteResult(configuration, remains) === "won") cluster.crash(id!);
  }
}

/** The leader hangs or restarts in a group that may have learners, a joint configuration, and further voters that are down. */
function electsBesideLostVoters(count: number, seed: number, event: "hangs" | "restarts"): boolean {
  const random = new Random(seed, "loss");
  const [learners, isJoint] = [random.below(3), random.next() < 0.3];
  const cluster = new Cluster({ voters: count, learners, seed });
  const leader = leadUnevenly(cluster, random, (id) => {
    if (isJoint && count + learners > 3) enterJoint(cluster, random, id);
  });
  const { configuration } = cluster.node(leader).raft;
  cluster.crash(leader);
  if (event === "restarts") cluster.restart(leader);
  loseFollowers(cluster, random, leader);
  const healthy = cluster.running.map(({ id }) => id);
  if (event === "hangs") {
    // The followers probe their leader for longer than its last messages travel.
    cluster.deliver();
    return settles(cluster, random, healthy, ({ raft }) => {
      if (raft.leader === leader) raft.leaderFailed(cluster.nowMs);
      else raft.wake(leader, cluster.nowMs);
    });
  }
  const share = random.pick([0, 0.3, 1]);
  const restarted = healthy.filter((id) => id !== leader && random.next() < share);
  cluster.evict(...restarted);
  const asked = [leader, ...restarted.filter((id) => isVoter(configuration, id) && random.next() < 0.5)];
  return settles(cluster, random, asked, ({ raft }) => raft.wake(null, cluster.nowMs));
}

test.each([3, 4, 5, 6, 7].flatMap((count) => (["hangs", "restarts"] as const).map((event) => ({ count, event }))))(
  "a healthy majority of $count voters elects without a timer if the leader $event, and others stay down",
  ({ count, event }) => {
    const stalled = Array.from({ length: seeds / 4 }, (_, seed) => seed).filter(
      (seed) => !electsBesideLostVoters(count, seed, event),
    );
    expect(stalled).toEqual([]);
  },
  600_000,
);

test.each([
  ["two candidates split the votes of the healthy voters", 5, 261, "hangs"],
  ["a voter's log grows between its pre-vote and its vote", 7, 1016, "hangs"],
  ["a lagging follower has denied its young leader, and can't win itself", 3, 18, "restarts"],
  ["a pre-vote is overtaken by its repetition", 6, 99, "restarts"],
] as const)("no timer is needed if %s", (_, count, seed, event) => {
  expect(electsBesideLostVoters(count, seed, event)).toBe(true);
});

test.each([3, 4, 5, 7])(
  "after a restart of their leader, %i voters elect one without a timer",
  (count) => {
    const stalled = Array.from({ length: seeds }, (_, seed) => seed).filter(
      (seed) => !electsWithoutTimer(count, seed, seed % 2 === 1),
    );
    expect(stalled).toEqual([]);
  },
  600_000,
);

test.each([8708, 12_390])("two distant candidates of four voters do not split the votes forever (seed %i)", (seed) => {
  expect(electsWithoutTimer(4, seed)).toBe(true);
});

test.each([3, 4, 5, 7])("%i voters elect without a timer after a deploy that follows a write", (voters) => {
  const cluster = new Cluster({ voters });
  const leader = `n${voters}`;
  cluster.elect(leader);
  cluster.run(250);
  cluster.lose = ({ to }) => to === leader;
  cluster.propose(leader, "stored");
  cluster.deliver();
  cluster.heal();
  cluster.nowMs += 10;
  // Its last heartbeats are still in flight, and will end the pre-votes of all followers.
  cluster.tick(leader);
  cluster.evict(...cluster.configuration.voters);
  for (const id of cluster.configuration.voters) {
    cluster.act(id, (node) => node.turn(() => node.raft.wake(null, cluster.nowMs)));
  }
  cluster.deliver();
  expect(cluster.running.map(({ raft }) => raft.role)).toContain("leader");
});

test.each([
  [4, 2555],
  [5, 1793],
  [7, 2035],
])("one of %i voters resumes the pre-vote that a late heartbeat has ended (seed %i)", (count, seed) => {
  expect(electsWithoutTimer(count, seed, true)).toBe(true);
});
