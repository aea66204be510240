/** Reads the state that a backup is to reach. */

import type { ClusterClient } from "../cluster/cluster-client.ts";
import { readTimeMs } from "../cluster/past-lifetimes.ts";
import { StoreClient } from "../cluster/store.ts";
import type { Target } from "../cluster/target.ts";
import { encodeQuery } from "../kv/query-codec.ts";

export interface Present {
  readonly revision: number;
  readonly keys: number;
  /** On the wall clock, as all times of an archive are. */
  readonly timeMs: number;
  /**
   * How far the cluster time is behind the wall clock, because it stops without a leader. It is never too small, so no
   * change seems earlier than it was, and a restore to a time has no later change.
   */
  readonly lagMs: number;
}

export async function readPresent(cluster: ClusterClient, target: Target): Promise<Present> {
  const { revision, keys } = await new StoreClient(cluster, target).query("status", { kind: "status" });
  const clusterMs = await readTimeMs((query) => cluster.query(target, encodeQuery(query)), 0);
  const timeMs = Date.now();
  return { revision, keys, timeMs, lagMs: timeMs - clusterMs };
}
