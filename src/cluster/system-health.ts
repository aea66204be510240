/** Finds out whether the system group can serve, without keeping it awake. */

import { internalPath, type NodeStatus } from "../protocol/calls.ts";
import type { ClusterClient } from "./cluster-client.ts";
import { ApiError } from "./errors.ts";
import { refusesGroupName } from "./routing/first-release.ts";
import { readStatus } from "./routing/node-call.ts";
import { StoreClient } from "./store/store.ts";
import type { Target } from "./target.ts";

const maxStatusMs = 1000;

/** Throws an `ApiError` that names the system group, unless it has a working majority. */
export async function requireSystemGroup(cluster: ClusterClient, target: Target): Promise<void> {
  if (await reportsMajority(cluster, target)) return;
  // A deployment of the first release has no tokens yet, and a load balancer must not take it out during its deploy.
  if (await refusesGroupName({ ...target, timeoutMs: Math.min(target.timeoutMs, maxStatusMs) })) return;
  try {
    // The members may have changed, or an election may be under way.
    await new StoreClient(cluster, target).query("status", { kind: "status" });
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    const advice = `Tokens and the directory of groups depend on it. See /v1/groups/${target.group}/cluster.`;
    throw new ApiError(error.code, `The group ${target.group} is not ready. ${advice} ${error.message}`);
  }
}

/** Resolves as soon as the statuses show a working majority, so that a silent node delays no probe. */
function reportsMajority(cluster: ClusterClient, target: Target): Promise<boolean> {
  const timed = { ...target, timeoutMs: Math.min(target.timeoutMs, maxStatusMs) };
  const statuses: NodeStatus[] = [];
  return new Promise((resolve, reject) => {
    const calls = cluster.members(target).map(async ({ id }) => {
      const attempt = await cluster.askNode(timed, id, internalPath.status, null);
      const status = attempt.kind === "answer" ? readStatus(attempt.body) : undefined;
      if (status !== undefined) statuses.push(status);
      if (hasMajority(statuses)) resolve(true);
    });
    Promise.all(calls).then(() => resolve(false), reject);
  });
}

/** Whether most voters of one of these nodes are working members of its group, and either follow a leader or are quiescent. */
export function hasMajority(statuses: readonly NodeStatus[]): boolean {
  const serving = statuses.filter((status) => status.quiescent || status.leader !== null);
  return serving.some((one) => {
    const voters = one.members.filter(({ role }) => role === "voter");
    const working = voters.filter(({ id }) => serving.some((other) => other.id === id && isWorking(other, one)));
    return working.length * 2 > voters.length;
  });
}

/** Whether a node takes part in the group of another one. A node that has lost its storage responds, but does not. */
export function isWorking(node: NodeStatus, other: NodeStatus): boolean {
  const isSound = node.paused === undefined && node.divergence === undefined && node.isEmptied !== true;
  return node.standing === "member" && node.groupId === other.groupId && isSound;
}
