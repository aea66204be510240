/** Adds groups to the directory after their first use by this isolate. */

import { BoundedMap } from "../../support/bounded-map.ts";
import type { ClusterClient } from "../cluster-client.ts";
import { type Env, systemGroup } from "../../env.ts";
import type { KeepAlive } from "../routing/node-call.ts";
import { defaultGroup } from "../target.ts";
import { GroupDirectory } from "./directory.ts";

/** Limits the memory of an isolate that serves many groups. The oldest is removed first, and registered again when used. */
const maxGroups = 10_000;
/** After this time the platform has ended an attempt with its request, if it has not ended by itself. */
const attemptMs = 30_000;
const timeoutMs = 10_000;
/** How long the registrar waits after an error, before a request may start the next attempt. */
const pauseMs = 10_000;

/**
 * Each request registers its own group, because the platform ends the work of a request soon after its response. A group
 * that is not registered in time is registered by its next request, in this isolate or another one.
 */
export class GroupRegistrar {
  private readonly cluster: ClusterClient;
  /** From when a group needs another attempt. Endless for one that is registered. */
  private readonly dueMs = new BoundedMap<string, number>(maxGroups);
  private pausedUntilMs = 0;

  constructor(cluster: ClusterClient) {
    this.cluster = cluster;
  }

  /** Called when a group has answered. */
  used(group: string, env: Env, keepAlive: KeepAlive | undefined): void {
    if (group === defaultGroup || group === systemGroup) return;
    if (Date.now() < Math.max(this.pausedUntilMs, this.dueMs.get(group) ?? 0)) return;
    this.dueMs.set(group, Date.now() + attemptMs);
    const work = this.register(group, new GroupDirectory(this.cluster, { env, timeoutMs, keepAlive }));
    keepAlive?.(work);
  }

  private async register(group: string, directory: GroupDirectory): Promise<void> {
    try {
      await directory.register([group]);
      this.dueMs.set(group, Number.POSITIVE_INFINITY);
    } catch {
      // No request depends on the directory.
      this.pausedUntilMs = Date.now() + pauseMs;
      this.dueMs.delete(group);
    }
  }
}
