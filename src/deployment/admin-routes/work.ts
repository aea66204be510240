/** `/work`: lists, retries and cancels the effects, the schedules and the alarm of a replicated object. */

import { listWork, maxWorkItems, steerWork } from "../../classes/effects/work-calls.ts";
import { ApiError } from "../../group/base/errors.ts";
import type { Target } from "../../group/base/target.ts";
import type { WorkItem } from "../../node/protocol/work.ts";
import { pageLimit } from "../../store/http/parameters.ts";
import { jsonResponse } from "../../store/http/respond.ts";
import { type AnyGroupRequest, anyGroupResource, requireOperator } from "../lookup/any-group.ts";

export const workRoutes = [
  anyGroupResource("/work", { GET: { query: ["failing", "target", "id", "details", "after", "limit"], handle: list } }),
  anyGroupResource("/retry-work", {
    POST: { query: ["id", "target", "all"], handle: (group) => steer(group, "retry") },
  }),
  anyGroupResource("/cancel-work", {
    POST: { query: ["id", "target", "all", "pending"], handle: (group) => steer(group, "cancel") },
  }),
];

function objectOf({ name, kind, target }: AnyGroupRequest): Target {
  if (kind === "store") requireOperator(target.access);
  if (kind === "object") return target;
  if (kind === null) throw new ApiError("unavailable", `No node of ${name} has told what it holds. Try again.`);
  throw new ApiError("invalid_group", "Only a replicated object has effects and schedules. Name it as BINDING/name.");
}

async function list(group: AnyGroupRequest): Promise<Response> {
  const { parameters } = group;
  const { items, next } = await listWork(objectOf(group), {
    failing: parameters.flag("failing"),
    target: parameters.text("target"),
    id: parameters.text("id"),
    details: parameters.flag("details"),
    after: parameters.text("after"),
    limit: pageLimit(parameters, maxWorkItems),
  });
  return jsonResponse(200, { group: group.name, items: items.map(itemJson), next }, undefined);
}

async function steer(group: AnyGroupRequest, action: "retry" | "cancel"): Promise<Response> {
  const { parameters } = group;
  const { count } = await steerWork(objectOf(group), action, {
    id: parameters.text("id"),
    target: parameters.text("target"),
    all: parameters.firmFlag("all"),
    ...(action === "cancel" && { pending: parameters.firmFlag("pending") }),
  });
  return jsonResponse(200, { group: group.name, count }, undefined);
}

function itemJson({ sinceMs, failingSinceMs, nextMs, ...item }: WorkItem): object {
  const timeOf = (ms: number | null): string | null => (ms === null ? null : new Date(ms).toISOString());
  return { ...item, since: timeOf(sinceMs), failing_since: timeOf(failingSinceMs), next_attempt: timeOf(nextMs) };
}
