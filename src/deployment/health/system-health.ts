/** Finds out whether the system group can serve, without keeping it awake. */

import { internalPath, type NodeStatus } from "../../node/protocol/calls.ts";
import type { ClusterClient } from "../../group/client/cluster-client.ts";
import { ApiError } from "../../group/base/errors.ts";
import { withReportMemory } from "../../group/client/all-members.ts";
import { statusIn } from "../../group/routing/transport/node-call.ts";
import { askUntil, hasWorkingMajority, maxStatusMs } from "../../group/administration/node-status.ts";
import { StoreClient } from "../../store/service/store.ts";
import { type Target, within } from "../../group/base/target.ts";

/** Throws an `ApiError` that names the system group, unless it has a working majority. */
export async function requireSystemGroup(cluster: ClusterClient, target: Target): Promise<void> {
  const call = { path: internalPath.status, timeoutMs: target.timeoutMs };
  if (await withReportMemory(call, cluster.members(target).length, () => reportsMajority(cluster, target))) return;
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
  const statuses: NodeStatus[] = [];
  const nodes = cluster.members(target).map(({ id }) => id);
  const call = { path: internalPath.status, request: null };
  return askUntil(cluster, within(target, maxStatusMs), nodes, call, (_, result) => {
    const status = statusIn(result);
    if (status !== undefined) statuses.push(status);
    return hasMajority(statuses);
  });
}

/** Whether a working majority either follows a leader or is quiescent. */
export function hasMajority(statuses: readonly NodeStatus[]): boolean {
  return hasWorkingMajority(statuses.filter((status) => status.quiescent || status.leader !== null));
}
