/** Keeps the tokens and users of a deleted group from its successor, although isolates remember them for a while. */

import type { ClusterClient } from "../cluster-client.ts";
import { readTimeMs } from "../store/past-lifetimes.ts";
import { pause } from "../../support/time.ts";
import { maxRecordAgeMs } from "../access/record-cache.ts";
import { StoreClient } from "../store/store.ts";
import { systemTarget, type Target } from "../target.ts";
import { usersKey } from "../users/record.ts";

/**
 * Waits until no isolate uses a record from before the deletion of a group. Returns at once if it had neither users nor tokens.
 *
 * @param tokenKey that of the most recently changed token that has lost the group. Null for none
 */
export async function outwaitFormerAccess(
  cluster: ClusterClient,
  { env, group, timeoutMs, keepAlive }: Target,
  tokenKey: Uint8Array | null,
): Promise<void> {
  const store = new StoreClient(cluster, systemTarget(env, timeoutMs, keepAlive));
  const lastChanges = [usersKey(group), ...(tokenKey === null ? [] : [tokenKey])].map(async (key) => {
    const { items } = await store.query("history", { kind: "history", key, before: 0, limit: 1, withValues: false });
    return items.flatMap(({ update }) => update?.timeMs ?? []);
  });
  const timesMs = (await Promise.all(lastChanges)).flat();
  if (timesMs.length === 0) return;
  // The cluster time is never faster than a clock, so the wait is never too short.
  const nowMs = await readTimeMs(store.ask, 0);
  await pause(Math.max(0, Math.min(maxRecordAgeMs, Math.max(...timesMs) + maxRecordAgeMs - nowMs)));
}
