/** Reports the nodes, the health, the backup and the cost of one group of any kind. */

import { plansClass } from "../../group/backups/backup-plan.ts";
import { readBackupNote } from "../../store/backup/archive/outcomes.ts";
import { type BackupState, backupStateOf, identityOf } from "./backup-age.ts";
import { costOf, usageOf } from "./cost.ts";
import { emptyStartFindings, unstartedFindings } from "./empty-start.ts";
import { type Finding, finding, halfRestored, healthOf } from "./findings.ts";
import { groupStateOf, isHalfRestored } from "./group-state.ts";
import { reportAfterMigration } from "./survey-steps.ts";
import { workFindings } from "./failing-work.ts";
import { findUnheardPeers } from "./unheard-peers.ts";
import { type GroupReport, maxStatusMs } from "../../group/administration/node-status.ts";
import { boundClasses, classBindings } from "../lookup/classes.ts";
import type { Env } from "../../support/settings/env.ts";
import { isBoundName } from "../../group/base/group-name.ts";
import { awaitUpTo } from "../../support/time/time.ts";
import type { NamedGroup } from "../lookup/any-group.ts";

/** What the nodes' statuses do not show. */
interface Extras {
  readonly backup: BackupState | null;
  readonly findings: readonly Finding[];
}

/** The body of `GET /cluster`, and the report behind it. It wakes no idle group. @param env the Worker's own */
export async function describeGroup(
  env: Env,
  group: NamedGroup,
): Promise<{ readonly report: GroupReport; readonly body: object }> {
  const { name, cluster, target } = group;
  const extrasOf = isBoundName(name) ? boundExtras(env, group) : storeExtras(group);
  const { report, unheard } = await findUnheardPeers(cluster, target, await reportAfterMigration(cluster, target));
  const state = groupStateOf(report);
  const { backup, findings } = await extrasOf(report);
  // The cost is hidden from a caller that may read only some keys, because, like the metrics, it covers the requests of
  // all callers.
  const cost = (target.access?.reads ?? null) === null ? costOf(usageOf(report.statuses), Date.now()) : null;
  const kind = report.newest?.status.kind ?? group.kind;
  const ofWork = workFindings(report.newest?.status.failingWork, name);
  const health = healthOf(state, [...findings, ...ofWork], target.members, unheard, { name, kind });
  return { report, body: { group: name, kind, ...state, health, backup, cost } };
}

/** Begins to read the note of the last backup, which needs no report. */
function storeExtras({ cluster, target }: NamedGroup): (report: GroupReport) => Promise<Extras> {
  const { env, group } = target;
  const note = readBackupNote(env, group);
  return async (report) => {
    const { backup, findings } = backupStateOf(env, group, identityOf(report), await note);
    return { backup, findings: [...(await emptyStartFindings(cluster, target, report)), ...findings] };
  };
}

export function backupFailed(reason: string): Finding {
  return finding("backup_failed", [], `The last backup failed: ${reason}`, "Back the object up again.");
}

/** Begins to read the backup catalog. An operator needs the status most in an outage, so the bucket can't hold it up. */
function boundExtras(env: Env, { name, target }: NamedGroup): (report: GroupReport) => Promise<Extras> {
  const found = boundClasses(env).find((one) => name.startsWith(`${one.name}/`));
  const reads = found && Promise.all([found.catalog.entry(target.group), found.catalog.failures(1, target.group)]);
  const registered = awaitUpTo(Promise.resolve(reads?.catch(() => undefined)), maxStatusMs);
  return async (report) => {
    const [entry, failures = []] = (await registered) ?? [];
    const [, nodes] = classBindings(env).find(([binding]) => name.startsWith(`${binding}/`)) ?? [];
    const closed = nodes ? await unstartedFindings({ ...env, RAFT_NODE: nodes }, target.group, report) : [];
    const atMs = entry?.lastBackup?.timeMs;
    const last =
      atMs === undefined
        ? { time: null, age_ms: null }
        : { time: new Date(atMs).toISOString(), age_ms: Math.max(0, Date.now() - atMs) };
    return {
      backup: found === undefined ? null : { planned: plansClass(env, found.name), ...last },
      findings: isHalfRestored(report)
        ? [halfRestored]
        : [...closed, ...failures.map(({ reason }) => backupFailed(reason))],
    };
  };
}
