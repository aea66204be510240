/** Reads the state of a group from one of its members. */

import type { NodeStatus } from "../../protocol/calls.ts";
import type { ClusterClient } from "../cluster-client.ts";
import { askStatus, maxStatusMs } from "../routing/node-status.ts";
import { type Target, within } from "../target.ts";

/** Returns the status of the first member that responds, or null. It wakes that node, but not its idle group. */
export async function readMemberStatus(cluster: ClusterClient, target: Target): Promise<NodeStatus | null> {
  const asked = new Set<string>();
  for (;;) {
    // A former member names the present ones.
    const next = cluster.members(target).find(({ id }) => !asked.has(id));
    if (next === undefined) return null;
    asked.add(next.id);
    const status = await askStatus(cluster, within(target, maxStatusMs), next.id);
    if (status?.standing === "member") return status;
  }
}
