/** Reads the state of a group from one of its members. */

import { internalPath, type NodeStatus } from "../../protocol/calls.ts";
import type { ClusterClient } from "../cluster-client.ts";
import { readStatus } from "../routing/node-call.ts";
import type { Target } from "../target.ts";

/** Limits how long one silent node delays the others. */
const maxStatusMs = 1000;

/** Returns the status of the first member that answers, or null. It wakes that node, but not its idle group. */
export async function readMemberStatus(cluster: ClusterClient, target: Target): Promise<NodeStatus | null> {
  const asked = new Set<string>();
  const timed = { ...target, timeoutMs: Math.min(target.timeoutMs, maxStatusMs) };
  for (;;) {
    // A former member names the present ones.
    const next = cluster.members(target).find(({ id }) => !asked.has(id));
    if (next === undefined) return null;
    asked.add(next.id);
    const attempt = await cluster.askNode(timed, next.id, internalPath.status, null);
    const status = attempt.kind === "answer" ? readStatus(attempt.body) : undefined;
    if (status?.standing === "member") return status;
  }
}
