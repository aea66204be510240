/**
 * Adds groups to the directory after their first use by this isolate.
 *
 * Unless the deployment forbids it, the first call to a name creates its group, without the directory in the system
 * group. Backups and health checks find groups only there. So the API and the bindings report each group that has
 * responded, and it is registered in the background.
 */

import { BoundedMap } from "../../../../support/memory/bounded-map.ts";
import { callBucket, listBucket, putText } from "../../../../group/backups/bucket.ts";
import { ignoringLock } from "../../../../support/platform/bucket-calls.ts";
import { logAccess } from "../../../../group/base/log.ts";
import { ClusterClient } from "../../../../group/client/cluster-client.ts";
import { type Env, systemGroup } from "../../../../support/settings/env.ts";
import type { KeepAlive } from "../../../../group/routing/transport/node-call.ts";
import { defaultGroup } from "../../../../group/base/target.ts";
import { GroupDirectory } from "./directory.ts";

/** Limits the memory of an isolate that serves many groups. The oldest is removed first, and registered again when used. */
const maxGroups = 10_000;
/**
 * How long after an attempt to register a group the next attempt is due. By then the attempt has finished, or the
 * platform has ended it together with its request.
 */
const attemptMs = 30_000;
const timeoutMs = 10_000;
/** The most groups of one attempt, which is one transaction. */
const batchGroups = 50;
/** The folder in the bucket of the backups with an empty object for each group that could not be registered. */
const unlisted = "_unlisted/";

/**
 * Registers groups in the background of the request that has used them. No request waits for the attempt of another
 * one, because the platform ends that attempt soon after its response. A group that is not registered in time is
 * registered with a later request to any group, or by the next cron trigger.
 */
export class GroupRegistrar {
  private readonly cluster: ClusterClient;
  private readonly seen = new BoundedMap<string, true>(maxGroups);
  /** The groups that are not registered yet, with the time of their next attempt, the earliest first. */
  private readonly dueMs = new Map<string, number>();

  constructor(cluster: ClusterClient) {
    this.cluster = cluster;
  }

  /** Called when a group has answered. */
  used(group: string, env: Env, keepAlive: KeepAlive | undefined): void {
    const isNew = group !== defaultGroup && group !== systemGroup && !this.seen.has(group);
    if (!isNew && this.dueMs.size === 0) return;
    const groups = isNew ? [group] : [];
    if (isNew) this.seen.set(group, true);
    for (const [other, dueMs] of this.dueMs) {
      if (dueMs > Date.now() || groups.length === batchGroups) break;
      groups.push(other);
    }
    if (groups.length === 0) return;
    for (const one of groups) {
      this.dueMs.delete(one);
      if (this.dueMs.size < maxGroups) this.dueMs.set(one, Date.now() + attemptMs);
      else this.seen.delete(one);
    }
    const work = this.register(groups, isNew ? group : null, env, keepAlive);
    keepAlive?.(work);
  }

  /** @param first the group for which this is the first attempt */
  private async register(groups: string[], first: string | null, env: Env, keepAlive?: KeepAlive): Promise<void> {
    try {
      await new GroupDirectory(this.cluster, { env, timeoutMs, keepAlive }).register(groups, true);
      for (const group of groups) this.dueMs.delete(group);
    } catch {
      // No request depends on the directory, but the backups do, and this isolate may end before the next attempt.
      if (first === null) return;
      logAccess({ event: "group_not_listed", group: first });
      if (env.RAFT_BACKUPS !== undefined) await putText(env.RAFT_BACKUPS, unlisted + first, "").catch(() => null);
    }
  }
}

/** Registers the groups that isolates have noted in the bucket. */
export async function registerUnlisted(env: Env): Promise<void> {
  const bucket = env.RAFT_BACKUPS;
  if (bucket === undefined) return;
  const directory = new GroupDirectory(new ClusterClient(), { env, timeoutMs });
  const all = (await listBucket(bucket, { prefix: unlisted }, Infinity)).map(({ key }) => key);
  for (let from = 0; from < all.length; from += batchGroups) {
    const names = all.slice(from, from + batchGroups);
    await directory.register(
      names.map((name) => name.slice(unlisted.length)),
      true,
    );
    await callBucket(() => bucket.delete(names)).catch(ignoringLock);
  }
}
