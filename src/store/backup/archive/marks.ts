/**
 * Notifies the nodes of a group of its backups and restores.
 *
 * Marks are small values in a group's settings, which the leader replicates to all nodes. `savedRevision`, for example,
 * says how far the bucket has the group's changes, so that the nodes do not compact history that the next backup needs.
 */

import { isPlanned } from "../../service/planned-groups.ts";
import type { ClusterClient } from "../../../group/client/cluster-client.ts";
import { keepMsOf } from "../../../group/backups/keep-time.ts";
import { ApiError, returning } from "../../../group/base/errors.ts";
import type { Target } from "../../../group/base/target.ts";
import { readHistoryLimit, retentionOf, timedLimitsOf } from "../../model/retention.ts";
import { internalPath } from "../../../node/protocol/calls.ts";
import type { ChangeRequest, GroupMarks, GroupSettings } from "../../../node/protocol/membership.ts";

const maxAttempts = 2;

/**
 * Lets the nodes compact the history up to a revision that the bucket has. They retain the later history for the next
 * backup.
 */
export async function markSaved(
  cluster: ClusterClient,
  target: Target,
  settings: GroupSettings,
  savedRevision: number,
): Promise<void> {
  const retention = retentionOf(settings, readHistoryLimit(target.env));
  if (retention.kind === "forever" || !isPlanned(target.env, target.group)) return;
  // If the stored mark is behind by at most a tenth of the retention, it delays no compaction. A group with few writes
  // then needs no new mark.
  const limits = timedLimitsOf(retention, keepMsOf(target.env));
  const slack = Math.min(...limits.map((limit) => (limit.kind === "revisions" ? limit.revisions / 10 : 0)));
  const marked = settings.marks?.savedRevision ?? Number.POSITIVE_INFINITY;
  if (Math.abs(savedRevision - marked) > slack) await setMarks(cluster, target, { savedRevision });
}

/**
 * Tries to change the marks, and ignores a failure. A leader refuses marks while it is changing its
 * members. A caller that depends on them must read them back.
 */
export async function setMarks(
  cluster: ClusterClient,
  target: Target,
  marks: GroupMarks,
  ifMarks?: string,
): Promise<void> {
  const change: ChangeRequest = { changes: [], force: false, marks, ifMarks };
  // A change of marks writes no key. It is left out of the request's `writes`, so that it does not make a later error
  // of the request ambiguous.
  const { writes: _, ...own } = target;
  for (let attempt = 0; attempt < maxAttempts; attempt += 1) {
    const answer = await cluster.administer(own, internalPath.members, change).catch(returning());
    if (!(answer instanceof ApiError)) return;
  }
}
