/** `/backups` and `POST /restore`: the backups of a group in the bucket of the deployment. */

import { Hono } from "hono";
import { type ApiContext, type ApiEnvironment, groupRequest, keepAliveOf } from "../api/group-request.ts";
import { idempotencyOf } from "../api/idempotency.ts";
import { onlyMethods } from "../api/method.ts";
import type { Parameters } from "../api/parameters.ts";
import { parseMomentMs } from "../api/parse.ts";
import { revisionOf } from "../api/read.ts";
import { jsonResponse } from "../api/respond.ts";
import { checkedBound } from "../api/routes/kv-list.ts";
import { judged, requireRole } from "../cluster/access.ts";
import type { ClusterClient } from "../cluster/cluster-client.ts";
import { ApiError } from "../cluster/errors.ts";
import type { GroupRegistrar } from "../cluster/groups/registrar.ts";
import { permitWhole } from "../cluster/guard.ts";
import { nameOfWrite } from "../cluster/idempotency.ts";
import { groupTarget, type Target } from "../cluster/target.ts";
import { Archive, type Backup, lastOf, type Moment, type Restored } from "./archive.ts";
import { Importer, maxImportKeyLength } from "./import.ts";
import { readBackupPlan } from "./plan.ts";
import { restoreMoment } from "./restore.ts";
import { backUp, backupTimeoutMs } from "./schedule.ts";

/** @param registrar lists the groups that a restore creates */
export function archiveRoutes(cluster: ClusterClient, registrar: GroupRegistrar): Hono<ApiEnvironment> {
  const routes = new Hono<ApiEnvironment>();
  routes.get("/backups", (c) => listBackups(c));
  routes.post("/backups", (c) => makeBackup(cluster, c));
  routes.all("/backups", onlyMethods("GET, HEAD, POST"));
  routes.post("/restore", (c) => restore(cluster, registrar, c));
  routes.all("/restore", onlyMethods("POST"));
  return routes;
}

async function listBackups(c: ApiContext): Promise<Response> {
  const { target } = groupRequest(c);
  const backups = await (await archiveOf(target)).list();
  return jsonResponse(200, { backups: backups.map(backupJson) }, undefined);
}

async function makeBackup(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { target } = groupRequest(c);
  const archive = await archiveOf(target);
  const patient = { ...target, timeoutMs: Math.max(target.timeoutMs, backupTimeoutMs) };
  const backup = await backUp(cluster, patient, archive, readBackupPlan(target.env));
  return jsonResponse(201, backupJson(backup), undefined);
}

async function restore(cluster: ClusterClient, registrar: GroupRegistrar, c: ApiContext): Promise<Response> {
  const known = ["into", "time", "revision", "prefix", "if_absent", "dry_run"];
  const { headers, target, parameters } = groupRequest(c, known);
  const once = idempotencyOf(headers, maxImportKeyLength);
  const into = parameters.text("into");
  if (into === undefined) {
    throw new ApiError("invalid_parameter", "into must name the group to write to, best a new one.");
  }
  const archive = await archiveOf(target);
  const [prefix, ifAbsent] = [parameters.text("prefix") ?? "", parameters.firmFlag("if_absent")];
  const dryRun = parameters.firmFlag("dry_run");
  const request = JSON.stringify([into, parameters.text("time"), parameters.text("revision"), prefix, ifAbsent]);
  const name = once === null || dryRun ? undefined : await nameOfWrite({ ...once, key: `${request}\n${once.key}` });
  const begun = name === undefined ? null : await archive.restored(name);
  const moment = momentOf(await archive.list(), parameters, begun);
  const written = groupTarget(c.env, into, target.timeoutMs, keepAliveOf(c), target.access, target.writes);
  const importer = new Importer(cluster, written, {
    prefix: checkedBound("prefix", parameters.unambiguousBytes("prefix")),
    ifAbsent,
    dryRun,
    leaseTtlMs: null,
    once: once ?? { key: crypto.randomUUID(), session: "" },
    mayRepeat: once !== null,
  });
  const { revision, backup } = moment;
  const { parts = 0, counts = {} } = begun ?? {};
  Object.assign(importer.counts, counts);
  // A backup that is made meanwhile must not change what a repeated request restores.
  if (name !== undefined && begun === null) {
    await archive.putRestored(name, { id: backup.id, revision, parts, counts: importer.counts });
  }
  try {
    await restoreMoment(archive, moment, importer, name ?? null, parts);
  } finally {
    if (importer.position !== undefined) registrar.used(into, c.env, keepAliveOf(c));
  }
  const content = revision === backup.revision ? { content: backup.content } : {};
  const body = { backup: backup.id, revision, ...content, into, ...importer.counts, ...(dryRun && { dry_run: true }) };
  return jsonResponse(200, body, importer.position);
}

/** Backups have all keys of their group. */
async function archiveOf(target: Target): Promise<Archive> {
  const { env, group } = target;
  await judged(target, async (access) => {
    requireRole(access, "admin", "use backups");
    permitWhole(access);
  });
  if (env.RAFT_BACKUPS !== undefined) return new Archive(env.RAFT_BACKUPS, group);
  throw new ApiError("misconfigured", "wrangler.toml has no bucket with the binding RAFT_BACKUPS.");
}

/** The state that the parameters name: at a revision, or the last one before a time. By default the newest. */
function momentOf(backups: readonly Backup[], parameters: Parameters, begun: Restored | null): Moment {
  const [revision, timeMs] = [begun?.revision ?? revisionOf(parameters), timeMsOf(parameters)];
  const complete = backups.filter(({ after, id }) => after === null && (begun === null || begun.id === id));
  for (const backup of complete) {
    const last = lastOf(backup).revision;
    if (revision > 0 && backup.revision <= revision && revision <= last) return { backup, revision };
    if (revision > 0) continue;
    const states = [backup, ...backup.changes].filter((state) => state.timeMs <= timeMs);
    const latest = states.at(-1);
    if (latest !== undefined) return { backup, revision: latest.revision };
  }
  const oldest = complete.at(-1);
  const since = oldest && `${new Date(oldest.timeMs).toISOString()}, revision ${oldest.revision}`;
  const sentence = since === undefined ? "" : ` The oldest state is of ${since}.`;
  throw new ApiError("not_found", `No backup of this group has that state.${sentence}`);
}

/** Endless unless given. */
function timeMsOf(parameters: Parameters): number {
  const text = parameters.text("time");
  if (text === undefined) return Number.POSITIVE_INFINITY;
  const timeMs = parseMomentMs(text);
  if (timeMs !== undefined) return timeMs;
  throw new ApiError("invalid_parameter", "time must be in RFC 3339, such as 2030-01-31T18:00:00Z.");
}

function backupJson(backup: Backup): object {
  const { id, revision, timeMs, keys, content, bytes, after } = backup;
  const last = lastOf(backup);
  const until = { until: new Date(last.timeMs).toISOString(), until_revision: last.revision };
  const time = new Date(timeMs).toISOString();
  return { id, time, revision, ...until, keys, content, bytes, complete: after === null };
}
