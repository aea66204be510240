/** Finds what is wrong with the backups of replicated classes, without a call to any object. */

import type { Env } from "../../support/settings/env.ts";
import { formatDuration, plural } from "../../support/format.ts";
import { planInForce, plansClass } from "../../group/backups/backup-plan.ts";
import { plannedClasses, runsStore } from "../lookup/bindings.ts";
import { isLocked } from "../../support/platform/bucket-calls.ts";
import { ApiError, returning } from "../../group/base/errors.ts";
import { boundClasses, hasObjects, type ObjectClass } from "../lookup/classes.ts";
import { leftBehind } from "./predecessors.ts";
import { objectsFolder } from "../../node/catalog/entries.ts";
import { maxBackupAgeMs } from "./backup-age.ts";
import { type Finding, finding } from "./findings.ts";

const maxCounted = 100;

/**
 * Returns what the Worker's configuration needs before replicated objects can register for backups, or null if nothing
 * is missing.
 */
export function missingForObjects(env: Env): string | null {
  return env.RAFT_BACKUPS === undefined ? "an R2 bucket with the binding RAFT_BACKUPS" : null;
}

export async function classFindings(env: Env): Promise<readonly Finding[]> {
  const misconfigured = (text: string): Finding[] => [
    finding("misconfigured", [], text, "Correct the Worker's configuration, and deploy."),
  ];
  const { classes: named = [], mistake } = planInForce(env);
  const missing = missingForObjects(env);
  if (missing !== null && named.length > 0) return misconfigured(`The backups of ${named.join(", ")} need ${missing}.`);
  const ofPlan = named
    .filter((name) => !boundClasses(env).some((one) => one.name === name))
    .map((name) => unmatched(`No Durable Object binding matches "${name}" in RAFT_BACKUP_PLAN.`));
  // The health of each group of the store reports these two.
  const isUnbound = missing !== null && env.RAFT_BACKUP_PLAN !== undefined && plansClass(env, "");
  if ((isUnbound || mistake !== undefined) && !(await runsStore(env))) {
    ofPlan.push(...misconfigured(isUnbound ? `The backups of RAFT_BACKUP_PLAN need ${missing}.` : (mistake ?? "")));
  }
  const found = (missing === null ? await plannedClasses(env) : []).map(async (one) => {
    const { name } = one;
    const findings = await findingsOf(one, named.includes(name)).catch(returning("unavailable"));
    if (!(findings instanceof ApiError)) return findings;
    const text = `The bucket with the backups of ${name} can't be read.`;
    return [finding("backup_failed", [], text, "The log has the reason under `bucket_failed`.")];
  });
  return [...ofPlan, ...(await Promise.all(found)).flat()];
}

function unmatched(text: string): Finding {
  return finding(
    "backup_unmatched",
    [],
    text,
    "`classes` takes the names of bindings of replicated classes and state machines.",
  );
}

async function findingsOf(one: ObjectClass, isNamed: boolean): Promise<readonly Finding[]> {
  const { name, catalog } = one;
  const [isUsed, left, all, [oldest], loss] = await Promise.all([
    hasObjects(one),
    leftBehind(one),
    catalog.failures(maxCounted),
    catalog.notices(1),
    catalog.loss(),
  ]);
  const found: Finding[] = [];
  const missing = left.filter(({ reason }) => reason === "missing").length;
  if (missing > 0) {
    const text = `${name} is missing the data of ${plural(missing, "object")} of an earlier deployment.`;
    const advice = "`raftctl objects` names them. During a move, run `raftctl restore --all-groups`.";
    found.push(finding("awaits_restore", [], text, advice));
  } else if (!isUsed) {
    return isNamed ? [unmatched(`No replicated object of ${name} has registered for backups yet.`)] : [];
  }
  if (loss !== undefined) {
    const [time, end] = [loss.timeMs, loss.endMs].map((timeMs) => new Date(timeMs).toISOString());
    const text = `The bucket has lost keys of ${name}, which was noticed at ${time}. Idle objects may have no backup.`;
    const advice = `Remove any lifecycle rule for ${objectsFolder}. The cron trigger backs up the objects that \`raftctl status --all\` lists. This finding ends at ${end}, or when you delete the key ${loss.key}.`;
    found.push(finding("backup_failed", [], text, advice));
  }
  const failures = all.filter(({ reason }) => !isLocked(reason));
  const hasLock = failures.length < all.length;
  if (hasLock) {
    const text = `A bucket lock keeps the list of the objects of ${name} from being updated, so each trigger visits all that have changed since.`;
    const advice = `Below ${objectsFolder}, lock only the prefix ${objectsFolder}${catalog.id}/backups/.`;
    found.push(finding("backup_failed", [], text, advice));
  }
  if (failures.length > 0) {
    const objects = plural(new Set(failures.map(({ group }) => group)).size, "object");
    const count = all.length < maxCounted ? objects : `at least ${objects}`;
    const advice = "Each trigger tries again. `raftctl objects` shows the reasons.";
    found.push(finding("backup_failed", [], `The last backup failed for ${count} of ${name}.`, advice));
  }
  const ageMs = Date.now() - (oldest?.timeMs ?? Infinity);
  // An object that needs a backup leaves a notice in the bucket. A bucket lock keeps that notice from being deleted
  // after the backup, so under a lock its age proves nothing.
  if (ageMs > maxBackupAgeMs && !hasLock) {
    const text = `An object of ${name} has waited ${formatDuration(ageMs)} for its backup.`;
    const advice = "Check that the Worker exports `scheduled`, and that its cron trigger fires often enough.";
    found.push(finding("backup_old", [], text, advice));
  }
  return found;
}
