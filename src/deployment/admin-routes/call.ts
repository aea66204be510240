/** `/call`: runs a method of an object, or sends a state machine a command or a query, as the Worker's own stubs do. */

import { isIndexGroup } from "../../classes/calls/id-index.ts";
import { isHashedName, isRehearsalGroup } from "../../classes/calls/object-names.ts";
import { thrownText } from "../../classes/base/thrown-text.ts";
import { writeWithKey } from "../../classes/caller/keyed-call.ts";
import { valueOf } from "../../classes/caller/results.ts";
import { finalResult } from "../../classes/calls/collect.ts";
import { read, withName, withNewId, write } from "../../classes/calls/object-calls.ts";
import { parcelIn } from "../../classes/codec/attachments.ts";
import {
  type Call,
  type CallResult,
  decodeResult,
  isLibraryMethod,
  noSuchMethod,
} from "../../classes/codec/call-codec.ts";
import { readBackupStatus } from "../../classes/transfer/catalog-entry.ts";
import { halfRestoredText } from "../../classes/transfer/table-import.ts";
import { ApiError, returning, withPeriod } from "../../group/base/errors.ts";
import type { Target } from "../../group/base/target.ts";
import { clientOf } from "../../group/client/binding-clients.ts";
import { proposalOf, propose, query } from "../../group/client/machine-calls.ts";
import { readJsonBody } from "../../store/http/body/json-body.ts";
import { Fields } from "../../store/http/body/json-fields.ts";
import type { RouteCall } from "../../store/http/group-request.ts";
import { idempotencyKeyOf } from "../../store/http/headers.ts";
import { jsonResponse } from "../../store/http/respond.ts";
import { plainResource } from "../../store/http/routes/resource.ts";
import {
  addressBoundGroup,
  type AnyGroupRequest,
  anyGroupRequest,
  requireBoundGroup,
  requireOperator,
} from "../lookup/any-group.ts";
import { jsonOfBytes, jsonOfResult } from "./call-result.ts";

export const callRoutes = [plainResource("/call", { POST: { query: ["create"], hasBody: true, handle: answer } })];

/** The fields of a body, by the field that selects its form. */
const forms = { method: ["args"], command: ["encoding", "frees"], query: ["encoding"] } as const;
const formNames = Object.keys(forms) as readonly (keyof typeof forms)[];
/** The members of a stub that are not methods of its class. */
const ofStub = ["$admin", "connect", "constructor", "fetch", "then"];

async function answer(routeCall: RouteCall): Promise<Response> {
  const group = await anyGroupRequest(routeCall, addressBoundGroup);
  const { request, parameters, name } = group;
  if (group.kind === "store") requireOperator(group.target.access);
  const [key, mayCreate] = [idempotencyKeyOf(request.headers), parameters.firmFlag("create")];
  const body = await readJsonBody(request, "Pass less data.");
  const all = new Fields(body, "", [...new Set(formNames.flatMap((one) => [one, ...forms[one]]))]);
  if (group.kind === "store") {
    throw new ApiError("invalid_group", "A call needs an object or a state machine, such as the group BOOK/acme.");
  }
  const form = formNames.find((one) => all.has(one)) ?? all.refuseAll("must have method, command or query");
  const fields = new Fields(body, "", [form, ...forms[form]]);
  const kind = await kindOf(group, mayCreate);
  if (kind !== null && (kind === "object") !== (form === "method")) {
    const advice = kind === "object" ? "an object. Name a method" : "a state machine. Send it a command or a query";
    throw new ApiError("invalid_body", `${name} is ${advice}.`);
  }
  // The call reports itself whether it may have taken effect.
  const { writes: _, ...target } = group.target;
  if (form === "method") {
    return jsonResponse(200, await callMethod(name, { ...target, machine: "class" }, fields, key), undefined);
  }
  const bytes = fields.bytes(form, "encoding");
  const result = await (form === "query"
    ? query(target, bytes)
    : propose(target, proposalOf(bytes, { key, frees: fields.flag("frees") })));
  return jsonResponse(200, { group: name, ...jsonOfBytes(result), warning: null }, undefined);
}

/** Throws for a group that does not exist, because the first call to a mistyped name would create it. */
async function kindOf(group: AnyGroupRequest, mayCreate: boolean): Promise<AnyGroupRequest["kind"]> {
  if (isIndexGroup(group.target.group) || isRehearsalGroup(group.target.group)) {
    throw new ApiError("invalid_group", `${group.name} belongs to the library.`);
  }
  const found = await requireBoundGroup(group).catch(returning("group_not_found"));
  if (!(found instanceof ApiError)) return found.kind;
  if (mayCreate) return null;
  throw found;
}

async function callMethod(name: string, target: Target, fields: Fields, key: string | null): Promise<object> {
  const [method = "", args = []] = [fields.text("method"), fields.list("args")];
  if (ofStub.includes(method) || isLibraryMethod(method)) throw failureOf(noSuchMethod(method), method);
  const [binding, own] = [name.slice(0, name.indexOf("/")), name.slice(name.indexOf("/") + 1)];
  const run = async (): Promise<unknown> => valueOf(unpacked(await send(target, { method, args }, key)));
  const result = await (isHashedName(own) ? run() : withName(target, own, run)).catch((error: unknown) => {
    throw failureOf(error, method);
  });
  // Lists know some objects only by their hashes. The method has run, so nothing may fail any more.
  const status = isHashedName(own) ? await readBackupStatus(target, "stale").catch(() => undefined) : undefined;
  return { group: `${binding}/${status?.name ?? own}`, ...jsonOfResult(result) };
}

/** The steps of a stub for plain arguments. The stub itself would bring the sandbox of classes into each Worker with the API. */
async function send(target: Target, call: Call, key: string | null): Promise<CallResult> {
  let first = (await clientOf(target).mayBeRead(target, call.method)) ? await read(target, call, "linearizable") : null;
  if (first === null || first.kind === "notARead") {
    const command = withNewId(target, call);
    first = await (key === null ? write(target, command) : writeWithKey(target, command, key));
  }
  return await finalResult(target, first);
}

/** The streams and references in a result are not collected, so the leader drops them. */
function unpacked(result: CallResult): CallResult {
  const parcel = parcelIn(result);
  if (parcel === undefined) return result;
  return decodeResult(
    parcel.bytes,
    parcel.attachments.map(() => Object.create(null) as object),
    parcel.rest,
  );
}

function failureOf(error: unknown, method: string): ApiError {
  if (error instanceof ApiError) return error;
  const reason = thrownText(error).slice(0, 1000);
  if (reason.endsWith(noSuchMethod(method).message)) return new ApiError("not_found", noSuchMethod(method).message);
  if (reason.endsWith(halfRestoredText)) return new ApiError("awaits_restore", halfRestoredText);
  if ("interrupted" in Object(error)) return new ApiError("unavailable", withPeriod(reason), { ambiguous: true });
  const facts = { name: error instanceof Error ? error.name : null, reason };
  return new ApiError("method_failed", withPeriod(`${method}() has failed: ${reason}`), { facts });
}
