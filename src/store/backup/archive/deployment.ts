/**
 * Distinguishes the backups of this deployment from those of another one with the same bucket.
 *
 * Each backup records the deployment that made it. Another deployment can be a predecessor, which was lost or replaced
 * and whose backups this one should restore. Or it can be a "rival", such as a copy of the Worker that runs at the same
 * time, whose backups are not part of this one's history. The order of the backups tells the two apart.
 */

import { type Env, nodesOf } from "../../../support/settings/env.ts";
import { type Backup, lastOf } from "./backup.ts";

/**
 * Identifies this deployment by an id from its namespace of Durable Objects. Each Worker has a namespace of its own,
 * whose ids differ from those of all others. Returns null for an emulated namespace.
 */
export function deploymentOf(env: Env): string | null {
  return (nodesOf(env) as Partial<DurableObjectNamespace>).idFromName?.("deployment").toString() ?? null;
}

/** Returns false if the deployment of the backup or of this Worker is unknown. */
export function isOfOtherDeployment({ deployment }: Backup, env: Env): boolean {
  return deployment !== null && deployment !== (deploymentOf(env) ?? deployment);
}

/** Whether another deployment made a backup while this one was in use. Then it is no predecessor of this one. */
export function isOfRival(backup: Backup, all: readonly Backup[], env: Env): boolean {
  const own = deploymentOf(env);
  return isOfOtherDeployment(backup, env) && all.some(({ id, deployment }) => deployment === own && id < backup.id);
}

/**
 * Returns the backups that make up this deployment's history. A copy of the Worker under another name uses the same
 * bucket, so its backups lie between those of this deployment. This leaves out the deployments whose first backup came
 * after this one's first. Earlier deployments stay, because they may be predecessors.
 *
 * @param backups the newest first
 */
export function withoutLaterDeployments(backups: readonly Backup[], env: Env): readonly Backup[] {
  const kept = new Set(backups.filter((one) => !isOfRival(one, backups, env)).map(({ deployment }) => deployment));
  return backups
    .filter(({ deployment }) => kept.has(deployment))
    .map((one, at, rest) => (continues(one, rest[at + 1]) ? { ...one, beginsHistory: false } : one));
}

/** Whether a backup begins with the last state of an earlier one of its deployment. */
function continues(backup: Backup, earlier: Backup | undefined): boolean {
  if (backup.deployment === null || earlier?.deployment !== backup.deployment) return false;
  const { revision, stampMs } = lastOf(earlier);
  return backup.revision === revision && backup.stampMs === stampMs;
}
