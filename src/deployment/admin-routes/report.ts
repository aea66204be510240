/** `/v1/deployment/report`: the Worker's part of a bug report, which needs no group to be available. */

import { forbidden, requireRole } from "../../store/service/access/access.ts";
import { permitWhole } from "../../store/service/access/guard.ts";
import { askMonitor } from "../../group/base/monitor.ts";
import type { Troubles } from "../../node/protocol/monitor.ts";
import { versionOf } from "../../node/protocol/version.ts";
import type { GroupRequest } from "../../store/http/group-request.ts";
import { jsonResponse } from "../../store/http/respond.ts";
import { resource } from "../../store/http/routes/resource.ts";

export const reportRoutes = [resource("/v1/deployment/report", { GET: report })];

/**
 * The settings whose values the report shows. Any other one may contain a secret, an address or a prefix of keys, so
 * the report only says that it is set.
 */
const shownSettings: ReadonlySet<string> = new Set([
  "RAFT_MEMBERS",
  "RAFT_JURISDICTION",
  "RAFT_PROFILE",
  "RAFT_TIMINGS",
  "RAFT_LOG",
  "RAFT_HISTORY",
  "RAFT_STORE",
  "RAFT_REPAIR",
  "RAFT_COUNT_REQUESTS",
  "RAFT_MOVE_BACK",
  "RAFT_OPEN",
]);

async function report({ target: { access, env } }: GroupRequest): Promise<Response> {
  requireRole(access, "admin", "see the settings");
  if (access !== undefined && !access.groups.includes("*")) throw forbidden(access, "see all groups");
  permitWhole(access);
  const settings = Object.entries(env)
    .filter(([name, value]) => /^(?:RAFT_|API_TOKEN$)/.test(name) && value !== undefined)
    .map(([name, value]): [string, unknown] => [name, shownSettings.has(name) ? value : "(set)"]);
  const events = (await askMonitor<Troubles>(env, { kind: "troubles" }))?.lines ?? null;
  const body = { version: versionOf(env.RAFT_VERSION), settings: Object.fromEntries(settings), events };
  return jsonResponse(200, body, undefined);
}
