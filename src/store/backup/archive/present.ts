/**
 * Reads the state that a backup is to reach.
 *
 * A run of a backup first reads the group's `Present`. It then saves everything up to the revision of that state, even
 * if writes continue. The cluster time stops while the group has no leader, so its difference from the wall clock is
 * recorded too.
 */

import type { ClusterClient } from "../../../group/client/cluster-client.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { type Ask, foundIn } from "../../service/answers.ts";
import { readTimeMs } from "../../service/past-lifetimes.ts";
import { StoreClient } from "../../service/store.ts";
import type { Target } from "../../../group/base/target.ts";
import { encodeQuery } from "../../model/query-codec.ts";

export interface Present {
  readonly revision: number;
  readonly compactRevision: number;
  readonly keys: number;
  readonly sizeBytes: number;
  /** See `Backup.stampMs`. */
  readonly stampMs: number | null;
  /** On the wall clock, as all times of an archive are. */
  readonly timeMs: number;
  /**
   * How far the cluster time is behind the wall clock. The measurement can be too large, but never too small. So no
   * change seems earlier than it was, and a restore to a time includes no later change.
   */
  readonly lagMs: number;
}

export async function readPresent(cluster: ClusterClient, target: Target): Promise<Present> {
  const { revision, compactRevision, keys, sizeBytes } = await new StoreClient(cluster, target).query("status", {
    kind: "status",
  });
  const timeMs = Date.now();
  const ask = askLeader(cluster, target);
  const clusterMs = await readTimeMs(ask, 0);
  const lagMs = Date.now() - clusterMs;
  return { revision, compactRevision, keys, sizeBytes, timeMs, lagMs, stampMs: await readStampMs(ask, revision) };
}

export function askLeader(cluster: ClusterClient, target: Target): Ask {
  return (query) => cluster.query(target, encodeQuery(query));
}

/**
 * Returns the cluster time at which a revision was written, or 0 if it has none. Returns -1 for a future revision, and
 * null for a compacted one.
 */
export async function readStampMs(ask: Ask, revision: number): Promise<number | null> {
  try {
    const found = foundIn("times", await ask({ kind: "times", first: revision, limit: 1 }));
    const [first] = found.times;
    return first?.revision === revision ? first.timeMs : 0;
  } catch (error) {
    if (!(error instanceof ApiError) || !["compacted", "future_revision"].includes(error.code)) throw error;
    return error.code === "compacted" ? null : -1;
  }
}
