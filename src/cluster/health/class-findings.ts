/** Finds what is wrong with the backups of replicated classes, without a call to any object. */

import { type Env, hasStore } from "../../env.ts";
import { mayWrite } from "../../settings/format.ts";
import { formatDuration, plural } from "../../support/format.ts";
import { isPlanned, readBackupPlan } from "../base/backup-plan.ts";
import { ApiError, returning } from "../base/errors.ts";
import { boundClasses, hasObjects, type ObjectClass } from "../objects/classes.ts";
import { leftBehind } from "../objects/predecessors.ts";
import { maxBackupAgeMs } from "./backup-age.ts";
import { type Finding, finding } from "./findings.ts";

const maxCounted = 100;

/** Returns what the Worker's configuration is missing before objects register, or null. */
export function missingForObjects(env: Env): string | null {
  if (env.RAFT_BACKUPS === undefined) return "an R2 bucket with the binding RAFT_BACKUPS";
  return mayWrite(env, "0.5") ? null : 'RAFT_FORMAT = "0.5"';
}

export async function classFindings(env: Env): Promise<readonly Finding[]> {
  const misconfigured = (text: string): Finding[] => [
    finding("misconfigured", [], text, "Correct the Worker's configuration, and deploy."),
  ];
  const mistake = isPlanned(env, "");
  // Each group reports an invalid plan.
  if (mistake instanceof ApiError) {
    return hasStore(env) ? [] : misconfigured(`No backups are made: ${mistake.message}.`);
  }
  const { classes } = readBackupPlan(env);
  if (classes.length === 0) return [];
  const missing = missingForObjects(env);
  if (missing !== null) return misconfigured(`The backups of ${classes.join(", ")} need ${missing}.`);
  const bound = boundClasses(env);
  const found = classes.map(async (name) => {
    const one = bound.find((other) => other.name === name);
    if (one === undefined) return [unmatched(`No Durable Object binding matches "${name}" in RAFT_BACKUP_PLAN.`)];
    const findings = await findingsOf(one).catch(returning("unavailable"));
    if (!(findings instanceof ApiError)) return findings;
    const text = `The bucket with the backups of ${name} can't be read.`;
    return [finding("backup_failed", [], text, "The log has the reason under `bucket_failed`.")];
  });
  return (await Promise.all(found)).flat();
}

function unmatched(text: string): Finding {
  return finding("backup_unmatched", [], text, "`classes` takes the names of bindings of replicated classes.");
}

async function findingsOf(one: ObjectClass): Promise<readonly Finding[]> {
  const { name, registry } = one;
  const [isUsed, left, failures, [oldest]] = await Promise.all([
    hasObjects(one),
    leftBehind(one),
    registry.failures(maxCounted),
    registry.notices(1),
  ]);
  const found: Finding[] = [];
  const missing = left.filter(({ reason }) => reason === "missing").length;
  if (missing > 0) {
    const text = `${name} is missing the data of ${plural(missing, "object")} of an earlier deployment.`;
    const advice = "`raftctl objects` names them. During a move, run `raftctl restore --all-groups`.";
    found.push(finding("awaits_restore", [], text, advice));
  } else if (!isUsed) return [unmatched(`No replicated object of ${name} has registered for backups yet.`)];
  const last = failures.at(-1);
  if (last !== undefined) {
    const objects = plural(new Set(failures.map(({ group }) => group)).size, "object");
    const count = failures.length < maxCounted ? objects : `at least ${objects}`;
    const advice = "Each trigger tries again. `raftctl objects` shows the reasons.";
    found.push(finding("backup_failed", [], `The last backup failed for ${count} of ${name}.`, advice));
  }
  const ageMs = Date.now() - (oldest?.timeMs ?? Infinity);
  if (ageMs > maxBackupAgeMs) {
    const text = `An object of ${name} has waited ${formatDuration(ageMs)} for its backup.`;
    const advice = "Check that the Worker exports `scheduled`, and that its cron trigger fires often enough.";
    found.push(finding("backup_old", [], text, advice));
  }
  return found;
}
