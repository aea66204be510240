/** The variables for tests of a class's fields and sockets, which an election takes away. */

import { calmTiming } from "../../src/tools/local/calm-timing.ts";

/**
 * A leader that callers doubt has one heartbeat to answer a probe, so these tests need a longer one than `startCluster()` has.
 * Groups still go idle soon, because only then can their nodes be evicted.
 */
export const steady = {
  RAFT_PROFILE: "laptop",
  RAFT_TIMINGS: { laptop: { ...calmTiming, heartbeatMs: 1500, electionLimitMs: 10_000 } },
};

/** The same for tests whose calls keep the one thread of all nodes busy for seconds. */
export const unhurried = {
  RAFT_PROFILE: "unhurried",
  RAFT_TIMINGS: { unhurried: { extends: "world", heartbeatMs: 4000, electionMinMs: 8000, electionMaxMs: 9000 } },
};
