/** Finds out whether a group refuses calls because it has started empty. */

import { encodeQuery } from "../../store/model/query-codec.ts";
import { type Target, within } from "../../group/base/target.ts";
import { ApiError, returning } from "../../group/base/errors.ts";
import type { ClusterClient } from "../../group/client/cluster-client.ts";
import type { GroupReport } from "../../group/administration/node-status.ts";
import { ObjectSources } from "../../node/start/object-sources.ts";
import type { Env } from "../../support/settings/env.ts";
import { awaitUpTo } from "../../support/time/time.ts";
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
  return [refuses(refusal.message)];
}

/**
 * The same for an object or a state machine, whose nodes may have forgotten their refusal. So this searches as they would.
 *
 * @param env the Worker's environment, with the group's binding as `RAFT_NODE`
 */
export async function unstartedFindings(env: Env, group: string, { newest }: GroupReport): Promise<Finding[]> {
  if (newest?.status.start !== "unchecked" && newest?.status.startup?.unstarted === undefined) return [];
  const sources = new ObjectSources({ env, group, budget: { run: (_, call) => call() } });
  const obstacle = await awaitUpTo(sources.find(), timeoutMs);
  return obstacle === null ? [] : [refuses((obstacle ?? sources.silence).message)];
}

function refuses(advice: string): Finding {
  return finding("awaits_restore", [], "The group refuses calls until an administrator acts.", advice);
}
