/** `/v1/objects/:class/accept-empty`: lets objects or state machines start without the data that they have elsewhere. */

import { classTarget } from "../../classes/calls/deployment.ts";
import { groupOf } from "../../classes/calls/object-names.ts";
import { acceptAsEmpty } from "../../group/administration/acceptance.ts";
import { bucketFailed } from "../../group/backups/bucket.ts";
import { ApiError } from "../../group/base/errors.ts";
import { defaultTimeoutMs } from "../../group/base/target.ts";
import { writeAcceptance } from "../../node/catalog/predecessors.ts";
import { callerOf } from "../../store/http/auth/caller.ts";
import { enterRequest, type RouteCall, timeoutMsOf } from "../../store/http/group-request.ts";
import { Parameters, refuseParameter } from "../../store/http/parameters.ts";
import { jsonResponse } from "../../store/http/respond.ts";
import { plainResource } from "../../store/http/routes/resource.ts";
import type { Env } from "../../support/settings/env.ts";
import { requireOperator } from "../lookup/any-group.ts";
import { replicatedBindings } from "../lookup/bindings.ts";
import { hasObjects, relativesOf } from "../lookup/classes.ts";
import { findClass } from "../object-backups/lookup.ts";

export const acceptObjectsRoute = plainResource("/v1/objects/:class/accept-empty", {
  POST: { query: ["name", "group", "all"], handle: accept },
});

async function accept({ c, known }: RouteCall): Promise<Response> {
  requireOperator(callerOf(c.req.raw));
  const parameters = new Parameters(c.req.raw, known);
  const timeoutMs = timeoutMsOf(parameters) ?? defaultTimeoutMs;
  enterRequest(c.req.raw, timeoutMs);
  const [name, given, isAll] = [parameters.text("name"), parameters.text("group"), parameters.flag("all")];
  if ([name !== undefined, given !== undefined, isAll].filter(Boolean).length !== 1) {
    refuseParameter("name, group or all", "must be given, but only one of them");
  }
  const className = c.req.param("class") ?? "";
  if (isAll) {
    const { catalog } = await findClass(c.env, className);
    await writeAcceptance(catalog, { timeMs: Date.now(), jurisdiction: c.env.RAFT_JURISDICTION }).catch(bucketFailed);
    return jsonResponse(200, { class: className, group: null }, undefined);
  }
  const group = given ?? (await groupOf(name ?? ""));
  await acceptAsEmpty(classTarget(await replicatedClass(c.env, className), group, timeoutMs));
  return jsonResponse(200, { class: className, group }, undefined);
}

/** A plain object would take the call for a request. The bucket is asked last, because it may be the cause of the refusal. */
async function replicatedClass(env: Env, name: string): Promise<Env> {
  const known = (await replicatedBindings(env)).known.find((one) => one.name === name);
  if (known !== undefined) return known.env;
  const found = await findClass(env, name);
  if ((await hasObjects(found)) || (await relativesOf(found)).length > 0) return found.env;
  throw new ApiError("not_found", `${name} is not known to be replicated. Use $admin.acceptEmpty().`);
}
