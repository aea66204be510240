/**
 * `POST /restore`: writes a state from the backups of a group to a group.
 *
 * The path names the group whose backups are read, and `into` the group that is written. A client that accepts
 * server-sent events gets the result as an event, and the restore stops if it disconnects.
 */

import { writesOf } from "../../http/auth/caller.ts";
import { acceptsEvents, type EventBatches, eventStreamResponse, outcomeEvents } from "../../http/event-stream.ts";
import { memoryOf } from "../../http/body/request-memory.ts";
import { type GroupRequest, keepAliveOf, rawPath, tieRepetition } from "../../http/group-request.ts";
import { idempotencyOf } from "../../http/headers.ts";
import type { Parameters } from "../../http/parameters.ts";
import { jsonResponse } from "../../http/respond.ts";
import { ApiError } from "../../../group/base/errors.ts";
import type { GroupRegistrar } from "../../service/system/groups/registrar.ts";
import { storeTarget } from "../../service/store-target.ts";
import { systemGroup } from "../../../support/settings/env.ts";
import { forRestore } from "../restore/closure.ts";
import { maxImportKeyLength } from "../import/import.ts";
import { executeRestore } from "../restore/execute.ts";
import { planRestore } from "../restore/plan.ts";
import type { Restore } from "../restore/restore.ts";
import { awaitUpTo } from "../../../support/time/time.ts";
import type { RestoreRequest } from "../restore/request.ts";
import type { WantedMoment } from "../restore/restore-point.ts";
import { exposedRecords, leaseTtlMsOf, revivesTokensIn } from "./transfer-routes.ts";
import { backupTimeoutMs } from "../archive/schedule.ts";

/** The parameters that identify a restore. */
const identifying = [
  "into",
  "time",
  "revision",
  "only",
  "prefix",
  "if_absent",
  "exact",
  "lease_ttl",
  "former",
  "dry_run",
];

/**
 * The interval of the comments on the event stream. It is short, because workerd reports a closed connection only at
 * the next write of the response (2026-12).
 */
const disconnectCheckMs = 250;

/** @param registrar lists the groups that a restore creates */
export async function restoreGroup(call: GroupRequest, registrar: GroupRegistrar): Promise<Response> {
  const { c, cluster, request, headers } = call;
  const parsed = parseRestore(call);
  const plan = await planRestore(cluster, parsed);
  const end = new AbortController();
  const { restore, report } = await executeRestore(plan, AbortSignal.any([request.signal, end.signal]));
  // The platform may end the request before the restore ends, so the group is listed now.
  if (!parsed.choices.dryRun) registrar.used(parsed.into.group, c.env, keepAliveOf(c));
  if (!acceptsEvents(headers)) return jsonResponse(200, await report, restore.position);
  memoryOf(request).keepUntil(report);
  const outcome = outcomeEvents("restored", () => report, writesOf(request));
  // The clients of 0.10.0 take the first event for the result.
  const events = /;\s*progress=true/.test(headers.get("accept") ?? "") ? withProgress(restore, outcome) : outcome;
  const response = eventStreamResponse(request, events, end, undefined, disconnectCheckMs);
  // Released clients compare this type exactly, so it can't name its charset.
  response.headers.set("content-type", "text/event-stream");
  return response;
}

/** Precedes the outcome by an event whenever the counts have changed. */
async function* withProgress(restore: Restore, outcome: EventBatches): EventBatches {
  const last = outcome.next();
  const ended = last.then(
    () => true,
    () => true,
  );
  for (let [isOver, sent] = [false, ""]; !isOver;) {
    isOver = (await awaitUpTo(ended, disconnectCheckMs)) === true;
    const json = JSON.stringify(restore.progress);
    if (json !== sent) yield [{ event: "progress", data: restore.progress }];
    sent = json;
  }
  yield (await last).value ?? [];
}

function parseRestore({ c, request, headers, target: from, parameters }: GroupRequest): RestoreRequest {
  const once = idempotencyOf(headers, maxImportKeyLength);
  const group = parameters.text("into");
  if (group === undefined) {
    throw new ApiError("invalid_parameter", "into must name the group to write to, preferably a new one.");
  }
  const [wanted, choices] = [wantedMomentOf(parameters), choicesOf(parameters)];
  const [former, acceptsLoss] = [parameters.firmFlag("former"), parameters.firmFlag("accept_loss")];
  const revivesTokens = revivesTokensIn(group, parameters);
  const timeoutMs = Math.max(from.timeoutMs, parameters.has("timeout") ? 0 : backupTimeoutMs);
  const into = storeTarget(c.env, group, timeoutMs, keepAliveOf(c), from.access, from.writes);
  if (group === systemGroup && from.group !== systemGroup) {
    const message = `${systemGroup} can be restored only from its own backup, not from one of ${from.group}.`;
    throw new ApiError("invalid_parameter", message);
  }
  if (from.group === systemGroup && group !== systemGroup) throw exposedRecords("invalid_parameter", group);
  if (choices.exact && group !== from.group && rawPath(request) === "/v1/restore") throw unnamedSource(group);
  tieRepetition(headers, into);
  const identity = identifying.map((name) => parameters.bytes(name)?.join());
  return {
    from: forRestore(from),
    into: forRestore(into),
    wanted,
    choices,
    former,
    acceptsLoss,
    ifBehind: parameters.firmFlag("if_behind"),
    revivesTokens,
    once,
    identity,
  };
}

/**
 * The error for `exact=true` on a path without a group. The source would be the default group, although the caller may
 * believe that `into` names both the source and the target.
 */
function unnamedSource(into: string): ApiError {
  const advice = `To roll ${into} back, use /v1/groups/${into}/restore. To replace it, use /v1/groups/default/restore.`;
  return new ApiError("invalid_parameter", `With exact=true, the path must name the source group. ${advice}`);
}

function choicesOf(parameters: Parameters): RestoreRequest["choices"] {
  const [ifAbsent, exact] = [parameters.firmFlag("if_absent"), parameters.firmFlag("exact")];
  // An empty prefix may come from a script's variable that was never set.
  for (const name of parameters.has("only") || exact ? ["only", "prefix"] : []) {
    if (parameters.text(name) === "") {
      throw new ApiError("invalid_parameter", `${name} is empty. Give a prefix, or leave it out.`);
    }
  }
  const only = parameters.firmBound("only") ?? new Uint8Array(0);
  const prefix = parameters.firmBound("prefix") ?? only;
  if (ifAbsent && exact) throw new ApiError("invalid_parameter", "exact can't be combined with if_absent.");
  const [dryRun, allowsEmpty] = [parameters.firmFlag("dry_run"), parameters.firmFlag("allow_empty")];
  if (allowsEmpty && !exact) throw new ApiError("invalid_parameter", "allow_empty needs exact=true.");
  return { only, prefix, ifAbsent, exact, allowsEmpty, dryRun, leaseTtlMs: leaseTtlMsOf(parameters) };
}

function wantedMomentOf(parameters: Parameters): WantedMoment {
  const revision = parameters.revision();
  if (revision > 0 && parameters.has("time")) {
    throw new ApiError("invalid_parameter", "time can't be combined with revision.");
  }
  const timeMs = parameters.pastTimeMs();
  return timeMs !== undefined ? { timeMs } : revision === 0 ? {} : { revision };
}
