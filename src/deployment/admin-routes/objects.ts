/**
 * `/v1/objects`: the objects of replicated classes, the groups of state machines, and their backups.
 *
 * A class is named by its binding, and an object by its name or by that of its Raft group, which can be a hash of the
 * name. A Worker can't list Durable Objects, so the lists come from the class's catalog. An object is "left behind" if
 * an earlier deployment has it, and this one has not restored its latest state.
 */

import { callerOf } from "../../store/http/auth/caller.ts";
import { enterRequest, keepAliveOf, type RouteCall, timeoutMsOf } from "../../store/http/group-request.ts";
import { cursorRule, pageLimit, Parameters, refuseParameter } from "../../store/http/parameters.ts";
import { jsonResponse } from "../../store/http/respond.ts";
import { plainResource, streamResource } from "../../store/http/routes/resource.ts";
import { withArchiveMemory } from "../../store/backup/archive-memory.ts";
import { backupTimeoutMs } from "../../store/backup/archive/schedule.ts";
import { maintenanceOf } from "../../group/base/maintenance.ts";
import { plansClass } from "../../group/backups/backup-plan.ts";
import { ApiError, ignoring, returning } from "../../group/base/errors.ts";
import { halfRestored, healthOf } from "../health/findings.ts";
import { groupStateOf } from "../health/group-state.ts";
import { reportAfterMigration } from "../health/survey-steps.ts";
import { findUnheardPeers } from "../health/unheard-peers.ts";
import { maxStatusMs } from "../../group/administration/node-status.ts";
import type { ObjectClass } from "../lookup/classes.ts";
import { leftBehind } from "../health/predecessors.ts";
import { maxPrefixLength, type ObjectBackup } from "../../node/catalog/entries.ts";
import { defaultTimeoutMs, type Target, within } from "../../group/base/target.ts";
import { getStream } from "../../group/backups/export-bucket.ts";
import { applicationClasses, runsStore } from "../lookup/bindings.ts";
import { classTarget } from "../../classes/calls/deployment.ts";
import { clientOf } from "../../group/client/binding-clients.ts";
import { groupOf, isHashedName, plainGroupOf } from "../../classes/calls/object-names.ts";
import { requireOperator } from "../lookup/any-group.ts";
import { backupFailed } from "../health/group-status.ts";
import { exportParts } from "../tables/dump/export-parts.ts";
import {
  findClass,
  findObject,
  type FoundObject,
  knownClasses,
  type ListedObject,
  listObjects,
  unrestoredBackup,
} from "../object-backups/lookup.ts";
import { backUpNow, chooseBackup, isBehind, restoreBackup, savedEarlier } from "../object-backups/restore.ts";
import { acceptObjectsRoute } from "./accept-objects.ts";
import { dumpResponse } from "./tables.ts";

export const objectRoutes = [
  plainResource("/v1/objects", { GET: showClasses }),
  plainResource("/v1/objects/:class", { GET: { query: ["prefix", "after", "limit"], handle: list } }),
  plainResource("/v1/objects/:class/object", { GET: { query: ["name", "group"], handle: show } }),
  streamResource("/v1/objects/:class/dump", { query: ["name", "group", "backup", "time"], handle: dump }),
  plainResource("/v1/objects/:class/backups", { POST: { query: ["name", "group"], handle: backUp } }),
  acceptObjectsRoute,
  plainResource("/v1/objects/:class/restore", {
    POST: {
      query: ["name", "group", "backup", "time", "effects", "if_absent", "if_behind", "dry_run"],
      handle: restore,
    },
  }),
];

const maxPageObjects = 1000;
const maxCounted = 10_000;
const maxShownFailures = 10;
const maxShownLeft = 100;

/** Checks the caller's access, and returns the parameters. */
function admit({ c, known }: RouteCall): Parameters {
  requireOperator(callerOf(c.req.raw));
  const parameters = new Parameters(c.req.raw, known);
  enterRequest(c.req.raw, timeoutMsOf(parameters) ?? defaultTimeoutMs);
  return parameters;
}

const classOf = ({ c }: RouteCall): Promise<ObjectClass> => findClass(c.env, c.req.param("class") ?? "");

async function objectOf(
  call: RouteCall,
  parameters: Parameters,
): Promise<{ readonly found: ObjectClass; readonly target: Target; readonly object: FoundObject }> {
  const [name, group] = [parameters.text("name"), parameters.text("group")];
  if ((name === undefined) === (group === undefined)) refuseParameter("name or group", "must be given, but not both");
  const [found, timeoutMs] = [await classOf(call), timeoutMsOf(parameters) ?? backupTimeoutMs];
  const named = group ?? (await groupOf(name ?? ""));
  // Health shows an object by its hash if its name is not an identifier. An object that has this very name comes first.
  const isHash = name !== undefined && isHashedName(name) && (await found.catalog.entry(named)) === undefined;
  const target = classTarget(found.env, isHash ? name : named, timeoutMs, keepAliveOf(call.c));
  return { found, target, object: await findObject(found, target, isHash ? undefined : name) };
}

async function showClasses(call: RouteCall): Promise<Response> {
  admit(call);
  const { env } = call.c;
  const classes: object[] = [];
  const known = await knownClasses(env);
  for (const one of known) {
    const [run, left] = await Promise.all([lastRunJson(one), leftBehindJson(one)]);
    classes.push({ class: one.name, planned: plansClass(env, one.name), last_run: run, left_behind: left });
  }
  const body = {
    has_store: await runsStore(env),
    has_bucket: env.RAFT_BACKUPS !== undefined,
    maintenance: maintenanceOf(env),
    classes,
    other_bindings: (await applicationClasses(env)).flatMap(({ name }) =>
      known.some((one) => one.name === name) ? [] : name,
    ),
  };
  return jsonResponse(200, body, undefined);
}

async function leftBehindJson(found: ObjectClass): Promise<object> {
  const all = await leftBehind(found);
  const objects = all.slice(0, maxShownLeft).map(({ entry: { name, group, lastBackup }, reason, isUnsaved }) => {
    const last = lastBackup === undefined ? null : backupJson(found, lastBackup);
    return { name: name ?? plainGroupOf(group), group, reason, unsaved: isUnsaved, last_backup: last };
  });
  return { count: all.length, objects };
}

async function lastRunJson({ catalog }: ObjectClass): Promise<object | null> {
  const run = await catalog.lastRun();
  if (run === undefined) return null;
  const [failures, notices] = await Promise.all([catalog.failures(maxCounted), catalog.notices(maxCounted)]);
  const [failed, waiting] = [failures, notices].map((all) => new Set(all.map(({ group }) => group)).size);
  const shown = failures.slice(-maxShownFailures).map(async ({ group, reason }) => {
    return { name: plainGroupOf(group) ?? (await catalog.entry(group))?.name ?? null, group, reason };
  });
  const time = new Date(run.timeMs).toISOString();
  return { time, saved: run.saved, failed, waiting, failures: await Promise.all(shown) };
}

async function list(call: RouteCall): Promise<Response> {
  const parameters = admit(call);
  const [prefix = "", after] = [parameters.text("prefix"), parameters.text("after")];
  if (prefix.length > maxPrefixLength) refuseParameter("prefix", `must have at most ${maxPrefixLength} characters`);
  if (!/^[!-~]{0,700}$/.test(after ?? "")) refuseParameter("after", cursorRule);
  const [limit, found] = [pageLimit(parameters, maxPageObjects), await classOf(call)];
  const { objects, next } = await listObjects(found, limit, prefix, after);
  return jsonResponse(
    200,
    { class: found.name, objects: objects.map((one) => entryJson(found, one)), next },
    undefined,
  );
}

/** Shows one object. It uses only the nodes' statuses and a stale read, which do not wake an idle group. */
async function show(call: RouteCall): Promise<Response> {
  const { found, target, object } = await objectOf(call, admit(call));
  const isAbsent = object.state === "absent";
  const report = isAbsent
    ? undefined
    : await reportAfterMigration(clientOf(target), target).catch(ignoring("group_deleted"));
  const [read, failures, contacts] = await Promise.all([
    report?.newest && object.kind.status(within(target, 2 * maxStatusMs), "stale").catch(returning()),
    found.catalog.failures(1, object.group),
    report && findUnheardPeers(clientOf(target), target, report),
  ]);
  const backupStatus = read instanceof ApiError ? undefined : read;
  const state = report === undefined && !isAbsent ? "deleted" : (backupStatus?.state ?? object.state);
  const group = contacts && groupStateOf(contacts.report);
  const findings = failures.map(({ reason }) => backupFailed(reason));
  const subject = { name: `${found.name}/${object.group}`, kind: report?.newest?.status.kind ?? null };
  const isHalfRestored = backupStatus?.isHalfRestored === true;
  const health =
    group && healthOf(group, isHalfRestored ? [halfRestored] : findings, target.members, contacts.unheard, subject);
  const body = {
    class: found.name,
    ...entryJson(found, { ...object, state }),
    planned: plansClass(found.env, found.name),
    changed: state === "present" && (backupStatus?.isChanged !== false || failures.length > 0),
    leader: group?.leader ?? null,
    quiescent: group?.quiescent ?? false,
    size_bytes: contacts?.report.newest?.status.store.bytes ?? null,
    nodes: group?.nodes ?? [],
    health: health ?? null,
    backups: object.backups.map((one) => backupJson(found, one)),
    unrestored: await unrestoredJson(found, object),
  };
  return jsonResponse(200, body, undefined);
}

async function backUp(call: RouteCall): Promise<Response> {
  const { found, target, object } = await objectOf(call, admit(call));
  const { name, group, state } = object;
  const backup =
    state === "absent"
      ? null
      : await withArchiveMemory("imports", target, () => backUpNow(found, object.kind, target, "manual"));
  if (backup === null) {
    throw new ApiError(
      "not_found",
      "This object has no data here: it is deleted, is in its plain class, or awaits a restore.",
    );
  }
  return jsonResponse(201, { class: found.name, name, group, backup: backupJson(found, backup) }, undefined);
}

async function restore(call: RouteCall): Promise<Response> {
  const parameters = admit(call);
  const { id, timeMs } = backupChoiceOf(parameters);
  const effects = parameters.parsed(
    "effects",
    (text) => (text === "send" || text === "drop" ? text : undefined),
    "must be send or drop",
  );
  const [ifAbsent, ifBehind] = [parameters.firmFlag("if_absent"), parameters.firmFlag("if_behind")];
  const isDryRun = parameters.firmFlag("dry_run");
  const { found, target, object } = await objectOf(call, parameters);
  const chosen = await chooseBackup(found, object, { id, timeMs });
  const unrestored = chosen.registry === found.catalog.id ? await unrestoredJson(found, object) : null;
  if ((ifAbsent || ifBehind) && !(await isBehind(found, target, object, chosen, !ifAbsent))) {
    throw new ApiError("precondition_failed", "This object does not await a restore.", { facts: { unrestored } });
  }
  const saved = isDryRun
    ? null
    : await withArchiveMemory("imports", target, () => restoreBackup(found, target, object, chosen, { effects }));
  const earlier = savedEarlier(object, chosen, saved);
  const undo = {
    saved: saved && backupJson(found, saved),
    ...(earlier && { saved_earlier: backupJson(found, earlier) }),
  };
  const backups = { restored: backupJson(found, chosen), ...undo, unrestored };
  return jsonResponse(200, { class: found.name, name: object.name, group: object.group, ...backups }, undefined);
}

async function unrestoredJson(found: ObjectClass, object: FoundObject): Promise<object | null> {
  const backup = await unrestoredBackup(found, object);
  return backup && backupJson(found, backup);
}

async function dump(call: RouteCall): Promise<Response> {
  const parameters = admit(call);
  const choice = backupChoiceOf(parameters);
  const { found, object } = await objectOf(call, parameters);
  const backup = await chooseBackup(found, object, choice);
  const parts = exportParts(() => getStream(found.catalog.bucket, found.catalog.backupKey(object.group, backup)));
  const title = `Dump of ${found.name}/${object.name ?? object.group}, backup of ${new Date(backup.timeMs).toISOString()}`;
  return await dumpResponse(call.c.req.raw, title, parts);
}

function backupChoiceOf(parameters: Parameters): { id: string | undefined; timeMs: number | undefined } {
  const id = parameters.text("backup");
  const timeMs = parameters.pastTimeMs();
  if (id !== undefined && timeMs !== undefined) refuseParameter("time", "can't be combined with backup");
  return { id, timeMs };
}

function entryJson(found: ObjectClass, { name, group, state, lastBackup }: ListedObject): object {
  const last = lastBackup === undefined ? null : backupJson(found, lastBackup);
  return { name: name ?? plainGroupOf(group), group, state, last_backup: last };
}

function backupJson(found: ObjectClass, { id, timeMs, bytes, reason, registry }: ObjectBackup): object {
  const time = new Date(timeMs).toISOString();
  return { id, time, size_bytes: bytes, reason, other_deployment: registry !== found.catalog.id };
}
