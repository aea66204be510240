/** `/backups` and `POST /restore`: the backups of a group in the bucket of the deployment. */

import { Hono } from "hono";
import { refuseFields } from "../api/body/body.ts";
import { type ApiContext, type ApiEnvironment, groupRequest } from "../api/group-request.ts";
import { onlyMethods } from "../api/method.ts";
import { jsonResponse } from "../api/respond.ts";
import type { ClusterClient } from "../cluster/cluster-client.ts";
import type { GroupRegistrar } from "../cluster/groups/registrar.ts";
import { type Backup, lastOf } from "./archive.ts";
import { permittedArchive } from "./open-archive.ts";
import { readBackupPlan } from "./plan.ts";
import { restoreGroup } from "./restore-route.ts";
import { backUp, backupTimeoutMs } from "./schedule.ts";

/** @param registrar lists the groups that a restore creates */
export function archiveRoutes(cluster: ClusterClient, registrar: GroupRegistrar): Hono<ApiEnvironment> {
  const routes = new Hono<ApiEnvironment>();
  routes.get("/backups", (c) => listBackups(cluster, c));
  routes.post("/backups", (c) => makeBackup(cluster, c));
  routes.all("/backups", onlyMethods("GET, HEAD, POST"));
  routes.post("/restore", (c) => restoreGroup(cluster, registrar, c));
  routes.all("/restore", onlyMethods("POST"));
  return routes;
}

async function listBackups(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { target, parameters } = groupRequest(c, ["former"]);
  const archive = await permittedArchive(cluster, target, parameters.firmFlag("former"));
  return jsonResponse(200, { backups: (await archive.list()).map(backupJson) }, undefined);
}

async function makeBackup(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { request, target } = groupRequest(c);
  await refuseFields(request, "A backup takes no body: it has all keys of the group.");
  const archive = await permittedArchive(cluster, target);
  const patient = { ...target, timeoutMs: Math.max(target.timeoutMs, backupTimeoutMs) };
  const backup = await backUp(cluster, patient, archive, readBackupPlan(target.env));
  return jsonResponse(201, backupJson(backup), undefined);
}

function backupJson(backup: Backup): object {
  const { id, revision, timeMs, keys, content, bytes, after } = backup;
  const last = lastOf(backup);
  const until = { until: new Date(last.timeMs).toISOString(), until_revision: last.revision, until_keys: last.keys };
  const time = new Date(timeMs).toISOString();
  return { id, time, revision, ...until, keys, content, bytes, complete: after === null };
}
