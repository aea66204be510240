/**
 * Serves the requests of `connect(binding)`, with the rights that the binding's props give.
 *
 * The client speaks the HTTP API even over a service binding. Its requests have no token. Instead, the `props` of the
 * binding in the calling Worker's configuration can limit it to a group, a role and prefixes. Only the routes of the
 * store and of groups are offered.
 */

import { type ApiApp, baseApp, guardRoutes } from "../http/base-app.ts";
import { type ApiContext, boundContexts, splitPath } from "../http/group-request.ts";
import { groupRoutes } from "../http/routes/groups.ts";
import { addResources, groupBases } from "../http/routes/resource.ts";
import { storeRoutes } from "../http/routes/store.ts";
import { bindingTimeoutHeader, bindingUrl } from "../../client/transport/http.ts";
import { parsePartition, partitionMarker } from "../../client/base/partition-name.ts";
import type { Access } from "../service/access/access.ts";
import { refuseRequestInMaintenance } from "../../group/base/maintenance.ts";
import { ApiError } from "../../group/base/errors.ts";
import { defaultGroup } from "../../group/base/target.ts";
import { TokenDirectory } from "../service/system/tokens/token-directory.ts";
import { type Env, systemGroup } from "../../support/settings/env.ts";
import { type BindingProps, cluster, readProps, registrar } from "./session.ts";
import { bindingAdvice } from "./failure.ts";

const root = `${bindingUrl}/v1/`;

let app: ApiApp | undefined;

export async function serveClient(
  request: Request,
  env: Env,
  context: ExecutionContext<BindingProps | undefined>,
): Promise<Response> {
  app ??= bindingApp();
  boundContexts.add(context);
  const { group, timeoutMs } = context.props ?? {};
  const addressed = withGroup(request, group);
  if (timeoutMs === undefined || !request.headers.has(bindingTimeoutHeader)) {
    return await app.fetch(addressed, env, context);
  }
  const response = await app.fetch(withTimeout(addressed, timeoutMs), env, context);
  if (!response.ok) response.headers.set(bindingTimeoutHeader, String(timeoutMs));
  return response;
}

/**
 * Lowers the request's `timeout` to fit the `timeoutMs` of the props. It never raises it, because the client would not
 * wait longer.
 */
function withTimeout(request: Request, timeoutMs: number): Request {
  // As in the client, a tenth of the time is left for the response to arrive.
  const maxMs = Math.ceil(timeoutMs * 0.9);
  const url = request.url.replace(/(?<=[?&]timeout=)\d+(?=ms)/, (given) => String(Math.min(Number(given), maxMs)));
  return new Request(url, request);
}

function bindingApp(): ApiApp {
  const created = baseApp(cluster, registrar, bindingAdvice);
  guardRoutes(created, authorize, "binding");
  addResources(created, [""], cluster, groupRoutes(new TokenDirectory(cluster)));
  addResources(created, groupBases, cluster, storeRoutes);
  return created.all("*", () => {
    throw new ApiError("not_found", "A binding does not offer this call. Connect with a URL and a token for it.");
  });
}

/** If the client has named no group, inserts the group of the props into the path, or into the name of a partition. */
function withGroup(request: Request, group: unknown): Request {
  const { url } = request;
  if (url.startsWith(`${root}groups/${partitionMarker}`)) {
    const base = typeof group === "string" ? encodeURIComponent(group) : defaultGroup;
    return new Request(url.replace(partitionMarker, base + partitionMarker), request);
  }
  if (typeof group !== "string" || !url.startsWith(root) || url.startsWith(`${root}groups`)) return request;
  return new Request(`${root}groups/${encodeURIComponent(group)}/${url.slice(root.length)}`, request);
}

function authorize({ req, env, executionCtx }: ApiContext): Access | undefined {
  // No token is checked here, so a request from the internet that a Worker passes on must not be served.
  if (!req.url.startsWith(`${bindingUrl}/`)) {
    throw new ApiError("forbidden", "The binding serves only connect(env.RAFT). createApp() serves the HTTP API.");
  }
  refuseRequestInMaintenance(env, req.raw);
  const { group: own, isPinned, access } = readProps(executionCtx);
  const { group, rest } = splitPath(req.path);
  if (group === systemGroup) throw new ApiError("invalid_group", "A binding can't use the system group.");
  const managesGroups = rest === "" || rest === "groups";
  const isOwn = group === own || parsePartition(group)?.base === own;
  if (isPinned && (!isOwn || managesGroups)) {
    throw new ApiError("forbidden", `The props of this binding limit it to the keys of the group ${own}.`);
  }
  return access;
}
