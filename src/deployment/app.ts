/**
 * The public API as one hono app, with authorization and error handling.
 *
 * The routes of a group are mounted twice: below `/v1` for the default group, and below `/v1/groups/:group`. The order
 * matters: routes that are added before `guardRoutes` need no token, or check it themselves.
 */

import type { Hono } from "hono";
import { type ApiEnvironment, keepAliveOf } from "../store/http/group-request.ts";
import { Authorizer, bearerOf } from "../store/http/auth/auth.ts";
import { baseApp, guardRoutes, respondTo } from "../store/http/base-app.ts";
import { storeRoutes } from "../store/http/routes/store.ts";
import { deploymentRoutes } from "./admin-routes/overview.ts";
import { reportRoutes } from "./admin-routes/report.ts";
import { addResources, groupBases, type Resource } from "../store/http/routes/resource.ts";
import { rootRoutes } from "./admin-routes/root.ts";
import { ClusterClient } from "../group/client/cluster-client.ts";
import { ApiError } from "../group/base/errors.ts";
import { GroupRegistrar } from "../store/service/system/groups/registrar.ts";
import { archiveRoutes } from "../store/backup/routes/archive-routes.ts";
import { backupRoutes } from "../store/backup/routes/transfer-routes.ts";
import { scratchRoutes } from "../store/backup/routes/scratch-routes.ts";
import { etcdRoutes } from "../store/etcd/routes.ts";
import { consoleRoutes } from "./admin-routes/console.ts";
import { clusterRoutes } from "./admin-routes/cluster.ts";
import { diagnosisRoutes } from "../store/http/routes/diagnosis.ts";
import { groupRoutes } from "../store/http/routes/groups.ts";
import { memberRoutes } from "./admin-routes/members.ts";
import { forgetChangedTokens, tokenRoutes, usageRoutes } from "../store/http/routes/tokens.ts";
import { hasStore } from "../support/settings/env.ts";
import { livenessRoutes, probeRoutes } from "./admin-routes/probes.ts";
import { objectRoutes } from "./admin-routes/objects.ts";
import { callRoutes } from "./admin-routes/call.ts";
import { tableRoutes } from "./admin-routes/tables.ts";
import { workRoutes } from "./admin-routes/work.ts";
import { misplacedPath, noSuchPath } from "../store/http/known-messages.ts";

export { finishDeletions } from "../store/service/system/groups/deletion.ts";
export { announceHealth } from "./health/alerts.ts";
export { runsStore } from "./lookup/bindings.ts";
export { registerUnlisted } from "../store/service/system/groups/registrar.ts";

/**
 * Returns the Hono app that serves the HTTP API. Create one for each isolate, because it remembers the leaders and
 * positions of groups.
 */
export function createApp(): Hono<ApiEnvironment> {
  createdApps.count += 1;
  const cluster = new ClusterClient();
  const authorizer = new Authorizer(cluster);
  const registrar = new GroupRegistrar(cluster);
  const app = baseApp(cluster, registrar);
  addResources(app, [""], cluster, livenessRoutes);
  app.route("/", consoleRoutes());
  app.use(async (c, next) => {
    if (isMisplaced(c.req.path) || hasStore(c.env) || needsNoStore.test(c.req.path)) return await next();
    await authorizer.authorize(c.req.raw, bearerOf(c.req.raw), c.env, keepAliveOf(c));
    throw new ApiError("not_found", noStore);
  });
  // etcd's routes authorize requests themselves and have etcd's own errors.
  const etcd = etcdRoutes(cluster, authorizer);
  app.route("/", etcd).route("/v1/groups/:group", etcd);
  guardRoutes(app, (c) => {
    if (isMisplaced(c.req.path)) throw new ApiError("not_found", misplacedPath);
    return authorizer.authorize(c.req.raw, bearerOf(c.req.raw), c.env, keepAliveOf(c));
  });
  const { tokens } = authorizer;
  forgetChangedTokens(app, tokens);
  const { ofDeployment, ofGroup } = guardedResources(tokens, registrar);
  addResources(app, [""], cluster, ofDeployment);
  addResources(app, groupBases, cluster, ofGroup);
  app.notFound((c) => {
    return respondTo(new ApiError("not_found", noSuchPath), c, cluster);
  });
  return app;
}

/** The resources that need a token. */
export function guardedResources(
  tokens: Authorizer["tokens"],
  registrar: GroupRegistrar,
): Record<"ofDeployment" | "ofGroup", readonly Resource[]> {
  const ofDeployment = [
    groupRoutes(tokens),
    tokenRoutes,
    rootRoutes,
    probeRoutes,
    deploymentRoutes,
    reportRoutes,
    objectRoutes,
  ];
  const ofAdministration = [backupRoutes, archiveRoutes(registrar), clusterRoutes, memberRoutes, probeRoutes];
  const ofCheck = [diagnosisRoutes, scratchRoutes];
  const ofGroup = [storeRoutes, usageRoutes, callRoutes, tableRoutes, workRoutes, ...ofAdministration, ...ofCheck];
  return { ofDeployment: ofDeployment.flat(), ofGroup: ofGroup.flat() };
}

/**
 * Whether the API's `/v1/` comes after another prefix. Such a path is refused, because the routes read groups and keys
 * from the full path, and expect it to begin with `/v1/`.
 */
function isMisplaced(path: string): boolean {
  return path.indexOf("/v1/") > 0;
}

const needsNoStore = /^\/(?:openapi\.json|readyz|v1\/objects(?:\/.*)?|v1\/deployment\/\w+|v1\/groups\/[^/]*%2[Ff].*)?$/;
const noStore =
  "This Worker has no key-value store, because it has no binding RAFT_NODE. Its objects and state machines have names such as BINDING/name.";

/**
 * Counts the calls of `createApp`. The local cluster of the command line looks for the API only in a Worker that has
 * created an app.
 */
export const createdApps = { count: 0 };
