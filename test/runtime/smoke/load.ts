/** Writes the whole data set with concurrent clients, and crashes the leader several times meanwhile. */

import type { LocalCluster } from "../../harness/local-cluster.ts";
import { readClusterStatus } from "../../../src/tools/local/cluster-status.ts";
import { type Acknowledgement, put, withClients } from "./clients.ts";
import type { Pair } from "./data-set.ts";
import type { Leaderships } from "./leaderships.ts";

export interface Crash {
  readonly node: string;
  /** The term in which it led. */
  readonly term: number;
  /** The time of the crash, on `performance`'s clock. */
  readonly atMs: number;
}

export interface LoadResult {
  /** In the order of the responses. */
  readonly acknowledgements: readonly Acknowledgement[];
  readonly crashes: readonly Crash[];
}

/** The leader crashes after these fractions of the load. */
const crashPoints = [0.25, 0.5, 0.75];
const crashWithin = 0.125;

export async function runLoad(
  cluster: LocalCluster,
  leaderships: Leaderships,
  pairs: readonly Pair[],
  concurrency: number,
): Promise<LoadResult> {
  // The first stub takes long to make, and the load would run out meanwhile.
  await Promise.all(cluster.members.map(({ id }) => cluster.object(id)));
  const acknowledgements: Acknowledgement[] = [];
  const crashing: Promise<Crash>[] = [];
  await withClients(cluster.url.origin, concurrency, pairs, async (client, pair) => {
    // A crash that is slow to arrive must not meet the next one at the same leader.
    const lastPoint = crashPoints[crashing.length - 1] ?? 1;
    if (acknowledgements.length >= (lastPoint + crashWithin) * pairs.length) await crashing.at(-1);
    acknowledgements.push(await put(client, pair));
    const point = crashPoints[crashing.length];
    if (point !== undefined && acknowledgements.length >= point * pairs.length) {
      crashing.push(endTerm(cluster, leaderships));
    }
  });
  return { acknowledgements, crashes: await Promise.all(crashing) };
}

/** If the clients have paused, the group is idle, and its leader keeps its term through a crash. Such a crash does not count. */
async function endTerm(cluster: LocalCluster, leaderships: Leaderships): Promise<Crash> {
  for (;;) {
    const crash = await crashLeader(cluster, leaderships);
    await cluster.untilReady(30_000);
    if ((await readClusterStatus(cluster.url)).term !== crash.term) return crash;
  }
}

export async function crashLeader(cluster: LocalCluster, leaderships: Leaderships): Promise<Crash> {
  const leader = leaderships.newest();
  if (leader === undefined) throw new Error("no node has logged its leadership");
  const object = await cluster.object(leader.node);
  const atMs = performance.now();
  const outcome = await object.fetch("https://node.internal/test/crash").then(
    (response) => `it returned ${response.status}`,
    () => "crashed",
  );
  if (outcome !== "crashed") throw new Error(`${leader.node} did not crash: ${outcome}`);
  return { ...leader, atMs };
}
