/** `/backups` and `/restore`: the backups of a group in the bucket of the deployment. */

import type { GroupRequest } from "../../http/group-request.ts";
import { jsonResponse } from "../../http/respond.ts";
import { type Resource, resource } from "../../http/routes/resource.ts";
import type { GroupRegistrar } from "../../service/system/groups/registrar.ts";
import { backupMade, noteBackups } from "../archive/outcomes.ts";
import { StoreClient } from "../../service/store.ts";
import { requireRole } from "../../service/access/access.ts";
import { permitWhole } from "../../service/access/guard.ts";
import { acceptEmpty, forRestore, reopen } from "../restore/closure.ts";
import { isWhole } from "../archive/archive.ts";
import { type Backup, lastOf } from "../archive/backup.ts";
import { withArchiveMemory } from "../archive-memory.ts";
import { permittedArchive } from "../archive/open-archive.ts";
import { expireOwn, readStoreHorizonMs } from "../archive/expiry.ts";
import { planInForce } from "../../../group/backups/backup-plan.ts";
import { unlessLost } from "../restore/point-checks.ts";
import { changeRecords, readUnfinished, unfinishedWarnings } from "../restore/target-records.ts";
import { recordsIn, removing } from "../../model/restore-records.ts";
import { unfinishedJson } from "../restore/unfinished.ts";
import { restoreGroup } from "./restore-route.ts";
import { backUp, backupTimeoutMs } from "../archive/schedule.ts";

/** @param registrar lists the groups that a restore creates */
export function archiveRoutes(registrar: GroupRegistrar): readonly Resource[] {
  return [
    resource("/backups", { GET: { query: ["former"], handle: listBackups }, POST: makeBackup }),
    resource("/accept-empty", { POST: accept }),
    resource("/restore", {
      GET: listUnfinished,
      POST: {
        query: [
          "into",
          "time",
          "revision",
          "only",
          "prefix",
          "exact",
          "allow_empty",
          "if_behind",
          "lease_ttl",
          "accept_loss",
          "revive_tokens",
          "former",
          "if_absent",
          "dry_run",
        ],
        handle: (request) => restoreGroup(request, registrar),
      },
      DELETE: abandon,
    }),
  ];
}

async function listBackups({ cluster, target, parameters }: GroupRequest): Promise<Response> {
  const archive = await permittedArchive(cluster, target, parameters.firmFlag("former"));
  return jsonResponse(200, { backups: (await archive.list()).map(backupJson) }, undefined);
}

async function makeBackup({ cluster, target }: GroupRequest): Promise<Response> {
  const archive = await permittedArchive(cluster, target);
  const patient = { ...target, timeoutMs: Math.max(target.timeoutMs, backupTimeoutMs) };
  return await withArchiveMemory("imports", patient, async () => {
    const { copyEveryDays, keepDays, mistake } = planInForce(target.env);
    const backup = await backUp(cluster, patient, archive, copyEveryDays);
    const horizonMs = await readStoreHorizonMs(target.env, archive.bucket, keepDays);
    await expireOwn(cluster, patient, archive, horizonMs);
    await noteBackups(target.env, [backupMade(target.group, archive.epoch)]);
    const unfinished = await unlessLost(readUnfinished(new StoreClient(cluster, target)));
    const [warning = mistake] = unfinishedWarnings(target.group, unfinished);
    return jsonResponse(201, { ...backupJson(backup), ...(warning !== undefined && { warning }) }, undefined);
  });
}

async function listUnfinished({ cluster, target }: GroupRequest): Promise<Response> {
  const archive = await permittedArchive(cluster, target);
  return jsonResponse(200, await unfinishedJson(new StoreClient(cluster, forRestore(target)), archive), undefined);
}

/** Removes the records of unfinished restores, by which the operator accepts the group's keys as they are. */
async function abandon({ cluster, target }: GroupRequest): Promise<Response> {
  await permittedArchive(cluster, target);
  const store = new StoreClient(cluster, target);
  let abandoned = 0;
  await changeRecords(store, (marks) => {
    abandoned ||= recordsIn(marks, "unfinished").length;
    return removing("unfinished", recordsIn(marks, "unfinished"));
  });
  await reopen(store);
  return jsonResponse(200, { abandoned }, undefined);
}

async function accept({ store, target }: GroupRequest): Promise<Response> {
  requireRole(target.access, "admin", "use backups");
  permitWhole(target.access);
  return jsonResponse(200, { accepted: await acceptEmpty(store) }, undefined);
}

function backupJson(backup: Backup): object {
  const { id, revision, timeMs, keys, content, bytes } = backup;
  const last = lastOf(backup);
  const until = { until: new Date(last.timeMs).toISOString(), until_revision: last.revision, until_keys: last.keys };
  const time = new Date(timeMs).toISOString();
  const written = backup.changes.findLast(({ written: one }) => one > 0)?.written ?? revision;
  return { id, time, revision, ...until, written_revision: written, keys, content, bytes, complete: isWhole(backup) };
}
