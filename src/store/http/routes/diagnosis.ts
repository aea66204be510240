/** The routes that probe and restart a node. */

import { callerOf } from "../../../group/routing/transport/caller.ts";
import { authorized, requireRole } from "../../service/access/access.ts";
import { permitWhole } from "../../service/access/guard.ts";
import { largeCallBytes, NodeDiagnosis } from "../../../group/administration/diagnosis.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { readNewestStatus } from "../../../group/administration/node-status.ts";
import { tellsCallersApart } from "../../../support/platform/observed.ts";
import { bodyCopies, memoryOf } from "../body/request-memory.ts";
import type { GroupRequest } from "../group-request.ts";
import { jsonResponse } from "../respond.ts";
import { resource } from "./resource.ts";

export const diagnosisRoutes = [
  resource("/cluster/members/:id/probe", { POST: probe }),
  resource("/cluster/members/:id/restart", { POST: restart }),
];

async function probe(call: GroupRequest): Promise<Response> {
  const node = await memberOf(call);
  await memoryOf(call.request).reserve(bodyCopies * largeCallBytes);
  const measures = await new NodeDiagnosis(call.cluster, call.target, node).measure();
  const { isWorker } = callerOf(call.target);
  const body = {
    group: call.target.group,
    node,
    round_trip_ms: measures.roundTripMs,
    commit_ms: measures.commitMs,
    large_call_ms: measures.largeCallMs,
    clock_offset_ms: measures.clockOffsetMs,
    clock_margin_ms: measures.clockMarginMs,
    calls_at_once: measures.callsAtOnce,
    object_calls_at_once: measures.objectCallsAtOnce,
    timer_fired: measures.hasTimerFired,
    runtime: {
      next_event: measures.blockEndsLater,
      worker_context: isWorker,
      callers_apart: isWorker ? tellsCallersApart() : null,
      moved_row: measures.movedRowCountsOnce,
    },
  };
  return jsonResponse(200, body, undefined);
}

async function restart(call: GroupRequest): Promise<Response> {
  const node = await memberOf(call);
  await new NodeDiagnosis(call.cluster, call.target, node).restart();
  return jsonResponse(200, { group: call.target.group, node, restarted: true }, undefined);
}

/**
 * Checks the request, and returns the id of the node in its path. That node must be a member, because a call to any
 * other name would create a Durable Object.
 */
async function memberOf({ c, cluster, target }: GroupRequest): Promise<string> {
  await authorized(target, async (access) => {
    requireRole(access, "admin", "administer groups");
    permitWhole(access);
  });
  const node = c.req.param("id") ?? "";
  const ids = (await readNewestStatus(cluster, target)).status.members.map(({ id }) => id);
  if (ids.includes(node)) return node;
  throw new ApiError("unknown_node", `The node must be a member of this group: ${ids.join(", ")}.`);
}
