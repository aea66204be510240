/** Refuses groups that the directory does not have, in a deployment that creates none by use. */

import type { ClusterClient } from "../cluster-client.ts";
import { ApiError } from "../errors.ts";
import type { Target } from "../target.ts";
import { GroupDirectory } from "./directory.ts";

/** Limits the memory of an isolate that serves many groups. */
const maxGroups = 10_000;

export class KnownGroups {
  private readonly cluster: ClusterClient;
  /** A name never leaves the directory. The nodes of a deleted group refuse its requests themselves. */
  private readonly known = new Set<string>();

  constructor(cluster: ClusterClient) {
    this.cluster = cluster;
  }

  /** Throws `group_not_found` without a call to a node of the group, because that call would create it. */
  async require({ group, env, timeoutMs, keepAlive }: Target): Promise<void> {
    if (this.known.has(group)) return;
    const { present, deleted } = await new GroupDirectory(this.cluster, { env, timeoutMs, keepAlive }).find(group);
    if (present === null && deleted === null) {
      throw new ApiError("group_not_found", `There is no group ${group}. PUT /v1/groups/${group} creates it.`);
    }
    if (this.known.size >= maxGroups) this.known.clear();
    this.known.add(group);
  }
}
