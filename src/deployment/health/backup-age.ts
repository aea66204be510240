/** Derives findings such as `backup_old` from the noted outcome of a group's last backup. */

import type { BackupNote } from "../../store/backup/archive/outcomes.ts";
import { groupsNamed } from "../../client/base/partition-name.ts";
import type { Env } from "../../support/settings/env.ts";
import { recordsIn } from "../../store/model/restore-records.ts";
import { epochOf } from "../../node/protocol/membership.ts";
import { formatDuration } from "../../support/format.ts";
import { planInForce } from "../../group/backups/backup-plan.ts";
import { isPlanned } from "../../store/service/planned-groups.ts";
import type { GroupReport } from "../../group/administration/node-status.ts";
import { type Finding, finding } from "./findings.ts";

export interface BackupState {
  /** Whether the cron trigger backs the group up. */
  readonly planned: boolean;
  /** Both are null if no backup is known. */
  readonly time: string | null;
  readonly age_ms: number | null;
}

/**
 * The facts about a group that are needed to assess its backups. `firstMs`, the earliest time at which its nodes have
 * counted usage, distinguishes a new group from one whose backup is overdue.
 */
export interface GroupIdentity {
  readonly epoch: number;
  readonly firstMs: number | null;
  /**
   * For each restore into the group that has not finished, the time of the state that it restores. Missing if there is
   * no such restore.
   */
  readonly unfinishedMs?: readonly number[];
  /** The revisions of those states. Missing in a summary that 0.10.0 has stored. */
  readonly unfinishedRevisions?: readonly number[];
}

/**
 * A backup that is older than this is overdue. A Worker does not know the schedule of its cron trigger, so this allows
 * for a daily one.
 */
export const maxBackupAgeMs = 26 * 3_600_000;

export function identityOf({ statuses, newest }: GroupReport): GroupIdentity {
  const starts = statuses.map(({ usage }) => usage.firstMs);
  const unfinished = recordsIn(newest?.status.settings.marks, "unfinished");
  const unfinishedMs = unfinished.map(({ timeMs }) => timeMs);
  return {
    epoch: epochOf(newest?.status.groupId ?? ""),
    firstMs: starts.length === 0 ? null : Math.min(...starts),
    ...(unfinishedMs.length > 0 && { unfinishedMs, unfinishedRevisions: unfinished.map(({ revision }) => revision) }),
  };
}

/** @returns a `backup` of null for a deployment without a bucket */
export function backupStateOf(
  env: Env,
  group: string,
  { epoch, firstMs, unfinishedMs = [], unfinishedRevisions = [] }: GroupIdentity,
  note: BackupNote | undefined,
): { readonly backup: BackupState | null; readonly findings: readonly Finding[] } {
  const planned = isPlanned(env, group);
  if (env.RAFT_BACKUPS === undefined) {
    if (env.RAFT_BACKUP_PLAN === undefined || !planned) return { backup: null, findings: [] };
    const text = "No backups are made: RAFT_BACKUP_PLAN is set, but no bucket has the binding RAFT_BACKUPS.";
    return {
      backup: null,
      findings: [finding("misconfigured", [], text, "Add the bucket to the Worker's configuration, and deploy.")],
    };
  }
  const atMs = note?.backup !== undefined && note.backup.epoch >= epoch ? note.backup.atMs : undefined;
  const ageMs = atMs === undefined ? null : Math.max(0, Date.now() - atMs);
  const time = atMs === undefined ? null : new Date(atMs).toISOString();
  const backup = { planned, time, age_ms: ageMs };
  const findings = unfinishedMs.map((timeMs, at) => unfinishedRestore(group, timeMs, unfinishedRevisions[at]));
  const found = (...given: Parameters<typeof finding>) => ({ backup, findings: [finding(...given), ...findings] });
  const { mistake } = planInForce(env);
  if (mistake !== undefined) {
    findings.unshift(finding("misconfigured", [], mistake, "Correct the Worker's configuration, and deploy."));
  }
  if (!planned || note === undefined) return { backup, findings };
  if (note.backupFailed === true) {
    const advice = "`raftctl backup` tries again and prints the reason. The log of the cron trigger has it, too.";
    return found("backup_failed", [], "The last scheduled backup failed.", advice);
  }
  if ((ageMs ?? Date.now() - (firstMs ?? Date.now())) <= maxBackupAgeMs) return { backup, findings };
  const text = ageMs === null ? "The group has no known backup." : `The last backup is ${formatDuration(ageMs)} old.`;
  const advice = "Check that the Worker's configuration has a cron trigger, and that the Worker exports `scheduled`.";
  return found("backup_old", [], text, advice);
}

function unfinishedRestore(group: string, timeMs: number, revision: number | undefined): Finding {
  const state = new Date(timeMs).toISOString() + (revision === undefined ? "" : ` (revision ${revision})`);
  const text = `A restore of the state of ${state} has not finished, so the group may lack keys.`;
  const advice = `If it no longer runs, repeat its command, which \`raftctl --group ${group} backup --list\` prints. To keep the group as it is, run \`raftctl restore --into ${group} --abandon\`.`;
  return finding("restore_unfinished", [], text, advice);
}

/** @param groups all groups of the deployment */
export function planFindings(env: Env, groups: readonly string[]): Finding[] {
  const unmatched = planInForce(env).groups.filter((name) => groupsNamed(name, groups).length === 0);
  if (unmatched.length === 0) return [];
  const text = `No group matches ${unmatched.map((name) => `"${name}"`).join(" or ")} in RAFT_BACKUP_PLAN.`;
  return [finding("backup_unmatched", [], text, "Compare the plan with `raftctl group list`.")];
}
