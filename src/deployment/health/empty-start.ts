/** Finds out whether a group refuses calls because it has started empty. */

import { encodeQuery } from "../../store/model/query-codec.ts";
import { type Target, within } from "../../group/base/target.ts";
import { ApiError, returning } from "../../group/base/errors.ts";
import type { ClusterClient } from "../../group/client/cluster-client.ts";
import type { GroupReport } from "../../group/administration/node-status.ts";
import { type Finding, finding } from "./findings.ts";

/** Long enough for the first election of a group, which its refusal needs. */
const timeoutMs = 5000;

/** Costs no call for a group with data. Otherwise it reads as a client would, so that the finding is that client's refusal. */
export async function emptyStartFindings(
  cluster: ClusterClient,
  target: Target,
  report: GroupReport,
): Promise<Finding[]> {
  const members = report.nodes.flatMap(({ member, report: one }) =>
    "status" in one && one.status.standing === "member" && one.status.start !== undefined ? member : [],
  );
  if (members.length === 0 || report.newest?.status.start === undefined) return [];
  const query = { query: encodeQuery({ kind: "status" }), members, consistency: "stale", once: true } as const;
  const refusal = await cluster.queryNodes(within(target, timeoutMs), query).catch(returning());
  if (!(refusal instanceof ApiError) || refusal.code !== "awaits_restore") return [];
  return [finding("awaits_restore", [], "The group refuses calls until an administrator acts.", refusal.message)];
}
