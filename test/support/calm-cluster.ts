/** Starts the local cluster of a test, on which a busy machine causes no election. */

import { type LocalCluster, type LocalClusterOptions, startLocalCluster } from "../../scripts/lib/local-cluster.ts";
import { deployedProtocol } from "../../src/settings/timing.ts";

export type { LocalCluster };

/** A request replaces a failed leader without waiting for these timeouts. */
export const laptop = {
  ...deployedProtocol,
  heartbeatMs: 50,
  electionMinMs: 3000,
  electionMaxMs: 3500,
  idleAfterMs: 3500,
};

/**
 * For tests of a class's fields and sockets, which an election takes away. A leader that callers doubt has one heartbeat to answer
 * a probe, so that is long too. Groups still go idle soon, because only then can their nodes be evicted.
 */
export const steady = { ...laptop, heartbeatMs: 1500, electionLimitMs: 10_000 };

export function startCalmCluster(options: LocalClusterOptions): Promise<LocalCluster> {
  return startLocalCluster({ ...options, variables: { RAFT_TIMINGS: { laptop }, ...options.variables } });
}
