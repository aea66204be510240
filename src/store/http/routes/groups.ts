/**
 * `/groups`: lists, creates, changes and deletes groups.
 *
 * Only the names of groups are listed centrally, in the directory, which is a set of keys in the system group. The
 * nodes and the settings of a group are in its own log. A change therefore takes several steps in different groups, and
 * can be interrupted after any of them. Repeating the request completes it.
 *
 * A name can be used again after its group was deleted. The epoch distinguishes the new group from the old one, and the
 * tokens for the old one must not work in the new one.
 */

import { internalPath, type NodeStatus } from "../../../node/protocol/calls.ts";
import type { ChangeRequest } from "../../../node/protocol/membership.ts";
import { Deadline, pause } from "../../../support/time/time.ts";
import { mapInLanes } from "../../../support/memory/lanes.ts";
import { callerOf } from "../auth/caller.ts";
import {
  type GroupRequest,
  groupRequest,
  enterRequest,
  keepAliveOf,
  type RouteCall,
  timeoutMsOf,
} from "../group-request.ts";
import { type Access, authorized, hasGroup, requireRole, requireWholeDeployment } from "../../service/access/access.ts";
import type { ClusterClient } from "../../../group/client/cluster-client.ts";
import { ApiError, groupDeleted, returning } from "../../../group/base/errors.ts";
import { createGroup, outwaitFormerAccess } from "../../service/system/groups/creation.ts";
import { placeGroup, refuseMoves } from "../../../group/administration/placement.ts";
import { closeDeletion, deleteGroup } from "../../service/system/groups/deletion.ts";
import { GroupDirectory } from "../../service/system/groups/directory.ts";
import { refuseOtherCount } from "../../service/known-groups.ts";
import { hasWrites } from "../../service/system/groups/reconciliation.ts";
import { permitWhole } from "../../service/access/guard.ts";
import { authorOf, logAccess } from "../../../group/base/log.ts";
import { withReportMemory, maxReportMs } from "../../../group/client/all-members.ts";
import { readMemberStatus, reportGroup } from "../../../group/administration/node-status.ts";
import { countdown, defaultGroup, groupTarget, type Target } from "../../../group/base/target.ts";
import { systemTarget } from "../../service/store-target.ts";
import type { TokenDirectory } from "../../service/system/tokens/token-directory.ts";
import { type Removal, TokenStore } from "../../service/system/tokens/token-store.ts";
import { systemGroup } from "../../../support/settings/env.ts";
import { idempotencyKeyOf } from "../headers.ts";
import { readGroup } from "../members-request.ts";
import { encodeCursor, keyBeforePage, pageLimit, Parameters } from "../parameters.ts";
import { parseCount } from "../parse.ts";
import { jsonResponse } from "../respond.ts";
import { plainResource, type Resource, resource } from "./resource.ts";
import { term } from "../../model/terms.ts";

const maxLimit = 1000;
/** The largest page with `status=true`, which costs a call to a node for each group. */
const maxStatusLimit = 100;
/**
 * How many groups are asked for their state at once. A request can have six calls open. The platform would queue
 * further calls, and their timeouts would run meanwhile.
 */
const concurrentGroups = 6;

/**
 * @param tokens this isolate's cache of tokens. If a token loses its right to a deleted group, it is removed from the
 * cache at once
 */
export function groupRoutes(tokens: TokenDirectory): readonly Resource[] {
  return [
    plainResource("/v1/groups", {
      GET: {
        query: ["limit", "cursor", "status", "deleted", "name"],
        handle: (call) => (call.c.req.query("name") === undefined ? listGroups(groupRequest(call)) : listNamed(call)),
      },
    }),
    resource("/v1/groups/:group", {
      GET: describeGroup,
      PUT: { query: ["recreate", "closed"], hasBody: true, handle: (request) => putGroup(request, tokens) },
      DELETE: { query: ["confirm", "epoch"], handle: (request) => removeGroup(request, tokens) },
    }),
  ];
}

/** Returns `{groups, cursor}`, in the order of the names. `cursor` leads to the next page and is null on the last one. */
async function listGroups({ cluster, target, parameters }: GroupRequest): Promise<Response> {
  requireWholeDeployment(target.access);
  const [withStatus, deleted] = [parameters.flag("status"), parameters.flag("deleted")];
  const limit = pageLimit(parameters, withStatus ? maxStatusLimit : maxLimit);
  const after = keyBeforePage(parameters);
  const directory = new GroupDirectory(cluster, target);
  const page = await directory.page(deleted ? "deleted" : "present", after && new TextDecoder().decode(after), limit);
  const groups =
    withStatus && !deleted ? await withStates(cluster, target, page.groups) : page.groups.map((group) => ({ group }));
  const next = groups.length < page.groups.length ? (groups.at(-1)?.group ?? null) : page.next;
  const cursor = next === null ? null : encodeCursor(new TextEncoder().encode(next));
  return jsonResponse(200, { groups, cursor }, undefined);
}

/**
 * Lists the group `name` and its partitions, which is how tools expand a name. Unlike the whole list, this works with a
 * token for only those groups. It also works while the system group has no majority, because it falls back to a stale
 * read after half of the timeout.
 */
async function listNamed({ c, cluster }: RouteCall): Promise<Response> {
  const parameters = new Parameters(c.req.raw, ["name", "deleted", "timeout"]);
  const caller = callerOf(c.req.raw);
  const target = groupTarget(c.env, parameters.text("name") ?? "", timeoutMsOf(parameters), keepAliveOf(c));
  enterRequest(c.req.raw, target.timeoutMs);
  const directory = new GroupDirectory(cluster, { ...target, timeoutMs: Math.ceil(target.timeoutMs / 2) });
  const folder = parameters.flag("deleted") ? "deleted" : "present";
  const confirmed = await directory.named(folder, target.group, false).catch(returning());
  const named = confirmed instanceof ApiError ? await directory.named(folder, target.group, true) : confirmed;
  const groups = named.filter((group) => caller === undefined || hasGroup(caller, group)).map((group) => ({ group }));
  return jsonResponse(200, { groups, cursor: null }, undefined);
}

/** Returns the state of each of `groups`, in order, until the time is up. The first group is always included. */
function withStates(cluster: ClusterClient, target: Target, groups: readonly string[]): Promise<{ group: string }[]> {
  return withReportMemory({ ...target, path: internalPath.status }, target.members.length, async (remainingMs) => {
    const deadline = new Deadline(Math.min(remainingMs, maxReportMs));
    const silent = new Set<string>();
    let isLate = false;
    const describe = async (group: string, at: number): Promise<{ group: string }[]> => {
      isLate ||= at > 0 && deadline.remainingMs <= 0;
      return isLate ? [] : [{ group, ...stateJson(await readMemberStatus(cluster, { ...target, group }, silent)) }];
    };
    return (await mapInLanes(groups, describe, { maxLanes: concurrentGroups })).flat();
  });
}

async function describeGroup({ cluster, target }: GroupRequest): Promise<Response> {
  administered(target);
  const { group } = target;
  if (group !== defaultGroup && group !== systemGroup) {
    const { present, deleted } = await new GroupDirectory(cluster, target).find(group);
    if (deleted !== null) throw groupDeleted();
    if (present === null) {
      throw new ApiError("not_found", (door) => `There is no such group. ${term(door, "first_use")}`);
    }
  }
  // One node alone may have missed a change of the members.
  const { newest } = await reportGroup(cluster, target);
  return jsonResponse(200, groupJson(group, newest?.status ?? null), undefined);
}

/** Creates the group if it does not exist, and then changes what the body names. A repeated request completes it. */
async function putGroup(
  { cluster, request, parameters, target: named }: GroupRequest,
  tokens: TokenDirectory,
): Promise<Response> {
  const target = { ...named, mustExist: false };
  administered(target);
  const [again, isClosed] = [parameters.firmFlag("recreate"), parameters.firmFlag("closed")];
  if (isClosed && !again) throw new ApiError("invalid_parameter", "closed needs recreate=true.");
  const { nodes, changeSettings } = await readGroup(request);
  // A new group begins on the deployment's default nodes, so the request must not give one of those another region.
  refuseMoves(target.members, nodes);
  await refuseOtherCount(cluster, systemTarget(target.env, target.timeoutMs, target.keepAlive), target.group);
  // The upload of the body may have taken long, so the caller's rights are checked again.
  await authorized(target, async (access) => administered({ access }));
  // Tokens may still name the deleted group, if its deletion was interrupted or was made by 0.2.0.
  const removal = again ? await removeFromTokens(cluster, tokens, target) : null;
  if (again) await authorized(target, () => Promise.resolve());
  if (removal !== null) {
    // The new group's epoch is the second of its creation. That must be later than each write to the deleted group
    // (`SentWrites.tie`), so this also waits for the next second.
    await Promise.all([outwaitFormerAccess(cluster, target, removal.lastKey), pause(1000 - (Date.now() % 1000))]);
  }
  const timed = countdown(target);
  // If the group has been deleted since the check above, tokens still name it, so it must not be created again yet.
  // This call then gets 410, and a repeated request removes the group from the tokens first.
  if (target.group !== systemGroup) await createGroup(cluster, target, removal !== null, isClosed);
  const { status } = await cluster.leaderStatus(timed());
  refuseMoves(status.members, nodes);
  const before = status.settings;
  const settings = changeSettings(before);
  if (JSON.stringify(settings) !== JSON.stringify(before)) {
    const change: ChangeRequest = { changes: [], force: false, settings };
    await cluster.administer(timed(), internalPath.members, change);
  }
  const placed = nodes === undefined ? undefined : await placeGroup(cluster, timed(), nodes, "replace");
  return jsonResponse(200, groupJson(target.group, { ...(placed ?? status), settings }), undefined);
}

/** `?confirm=` repeats the name, because the data of the group can't be restored. */
async function removeGroup(
  { cluster, headers, target, parameters }: GroupRequest,
  tokens: TokenDirectory,
): Promise<Response> {
  administered(target);
  const { group } = target;
  if (group === defaultGroup) throw new ApiError("invalid_group", "The default group can't be deleted.");
  if (group === systemGroup) throw new ApiError("invalid_group", "The system group can't be deleted.");
  if (parameters.text("confirm") !== group) {
    throw new ApiError("not_confirmed", `This deletes all data of the group. Confirm it with ?confirm=${group}.`);
  }
  const epoch = parameters.parsed("epoch", parseCount, "must be the epoch that a refused deletion reported");
  const { present, deleted } = await new GroupDirectory(cluster, target).find(group);
  const isUnknown = present === null && deleted === null && !(await hasWrites(cluster, target));
  const remaining = await deleteGroup(cluster, target, { epoch, idempotencyKey: idempotencyKeyOf(headers) });
  // While nodes remain, the tokens keep the group, so that its own admin can repeat the request.
  if (remaining.length === 0) await removeFromTokens(cluster, tokens, target);
  if (remaining.length === 0) await closeDeletion(cluster, target);
  const state = remaining.length === 0 ? "deleted" : "deleting";
  const body = { group, state, remaining, ...(isUnknown && { warning: unknownGroup }) };
  return jsonResponse(remaining.length === 0 ? 200 : 202, body, undefined);
}

const unknownGroup = "No group of this name was in use, so no data was deleted. Check the spelling.";

/**
 * Removes a deleted group from all tokens that name it. That may include the caller's own token, so this runs with the
 * rights of the deployment and not with the caller's.
 */
function removeFromTokens(cluster: ClusterClient, tokens: TokenDirectory, target: Target): Promise<Removal | null> {
  const { env, group, timeoutMs, keepAlive, writes, access, memory } = target;
  const system = { ...systemTarget(env, timeoutMs, keepAlive, writes), memory };
  return new TokenStore(cluster, system).removeGroup(group, (id, { name }) => {
    tokens.forget(id);
    logAccess({ event: "token_changed", name, token: id, deleted_group: group, ...authorOf(access) });
  });
}

/** Throws for a caller that does not administer the whole group. */
function administered({ access }: { readonly access?: Access | undefined }): void {
  requireRole(access, "admin", "administer groups");
  permitWhole(access);
}

function groupJson(group: string, status: NodeStatus | null): object {
  const { keepRevisions = null, keepMs = null, maxBytes = null } = status?.settings ?? {};
  const nodes = status?.members.map(({ id, role, locationHint = null }) => ({ id, role, location_hint: locationHint }));
  const keepSeconds = keepMs === null ? null : keepMs / 1000;
  const settings = { keep_revisions: keepRevisions, keep_seconds: keepSeconds, max_bytes: maxBytes };
  return { group, ...stateJson(status), ...settings, nodes: nodes ?? [] };
}

function stateJson(status: NodeStatus | null): object {
  if (status === null) return { state: "unreachable", leader: null, bytes: null };
  const { quiescent, leader, store } = status;
  return { state: quiescent ? "idle" : "active", leader, bytes: store.bytes };
}
