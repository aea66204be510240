/** The public API as one hono app, with authorization and error handling. */

import { Hono } from "hono";
import { TrieRouter } from "hono/router/trie-router";
import { type ApiContext, type ApiEnvironment, keepAliveOf, rawPath, splitPath } from "./api/group-request.ts";
import { Authorizer, bearerOf } from "./api/auth/auth.ts";
import { isAdministration, logAdministration, mayUseGroup, setCaller, writesOf } from "./api/auth/caller.ts";
import { discardBody } from "./api/body/discard.ts";
import { withMemory } from "./api/body/request-memory.ts";
import { keepBookmark, refuseConditions } from "./api/headers.ts";
import { copyRoutes } from "./api/routes/copy.ts";
import { deploymentRoutes } from "./api/routes/deployment.ts";
import { livenessRoutes, probeRoutes } from "./api/routes/probes.ts";
import { electionRoutes, lockRoutes } from "./api/routes/queues.ts";
import { routesOf } from "./api/routes/resource.ts";
import { rootRoutes } from "./api/routes/root.ts";
import { ClusterClient } from "./cluster/cluster-client.ts";
import { ApiError, internalError } from "./cluster/errors.ts";
import { GroupRegistrar } from "./cluster/groups/registrar.ts";
import { RequestCounter } from "./api/request-counter.ts";
import { errorResponse } from "./api/respond.ts";
import { archiveRoutes } from "./backup/archive-routes.ts";
import { backupRoutes } from "./backup/routes.ts";
import { scratchRoutes } from "./backup/scratch-routes.ts";
import { etcdRoutes } from "./etcd/routes.ts";
import { batchRoutes } from "./api/routes/batch.ts";
import { consoleRoutes } from "./api/routes/console.ts";
import { clusterRoutes } from "./api/routes/cluster.ts";
import { diagnosisRoutes } from "./api/routes/diagnosis.ts";
import { groupRoutes } from "./api/routes/groups.ts";
import { kvRoutes } from "./api/routes/kv.ts";
import { leaseRoutes } from "./api/routes/leases.ts";
import { memberRoutes } from "./api/routes/members.ts";
import { tokenRoutes, usageRoutes } from "./api/routes/tokens.ts";
import { txnRoutes } from "./api/routes/txn.ts";
import { watchRoutes } from "./api/routes/watch.ts";

export { finishDeletions } from "./cluster/groups/deletion.ts";
export { announceHealth } from "./cluster/health/alerts.ts";
export { registerUnlisted } from "./cluster/groups/registrar.ts";

/** Create one app per isolate, because it remembers the leaders and positions of groups. */
export function createApp(): Hono<ApiEnvironment> {
  const cluster = new ClusterClient();
  const authorizer = new Authorizer(cluster);
  // hono's default router compiles all routes at an isolate's first request, which takes some ten milliseconds.
  const app = new Hono<ApiEnvironment>({ getPath: rawPath, router: new TrieRouter() });
  const registrar = new GroupRegistrar(cluster);
  const counter = new RequestCounter();
  app.use(async (c, next) => {
    cluster.locate(c.req.raw);
    await next();
    const response = withMemory(c.req.raw, c.res);
    if (response !== c.res) {
      // Otherwise hono builds yet another response, with the headers of both.
      c.res = undefined;
      c.res = response;
    }
    const { status } = response;
    // A caller of `app.request` may pass no environment.
    if ("RAFT_COUNT_REQUESTS" in Object(c.env)) counter.count(c);
    if (status >= 400) await discardBody(c.req.raw);
    // A group also exists if it has answered with an error, such as that of a missing key.
    const isServed = status < 400 || c.res.headers.has("x-raft-served-by");
    const { group, rest } = splitPath(c.req.path);
    // Without a rest, the path is about the group as a whole.
    if (!isServed || !c.req.path.startsWith("/v1/") || rest === "") return;
    // Some routes succeed without a token, and some without a call to a node.
    const isUsed = mayUseGroup(c.req.raw, group) && cluster.lastPosition(group) !== undefined;
    if (isUsed) registrar.used(group, c.env, keepAliveOf(c));
  });
  app.route("/", routesOf(cluster, livenessRoutes)).route("/", consoleRoutes());
  // etcd's routes authorize requests themselves and have etcd's own errors.
  const etcd = etcdRoutes(cluster, authorizer);
  app.route("/", etcd).route("/v1/groups/:group", etcd);
  app.use(async (c, next) => {
    // Groups and keys are read from the full path, so it must begin with `/v1/`.
    if (c.req.path.indexOf("/v1/") > 0) throw new ApiError("not_found", misplaced);
    const { raw } = c.req;
    setCaller(raw, await authorizer.authorize(raw, bearerOf(raw), c.env, keepAliveOf(c)));
    await next();
    const { group, rest } = splitPath(c.req.path);
    const { status } = c.res;
    const isMissing = status === 405 || (status === 404 && c.error === undefined);
    if (!isMissing && isAdministration(raw.method, rest)) logAdministration(raw, group, status);
    // The bookmark belongs to another group, and the headers of an upgraded connection can't be changed.
    const isForeign = c.error instanceof ApiError && c.error.code === "future_index";
    if (status !== 101 && !isForeign) keepBookmark(raw, c.res);
  });
  app.use((c, next) => {
    // Ignoring a condition could lose data.
    const { method } = c.req;
    if (method !== "GET" && method !== "HEAD" && !isOfKeys(c.req.path)) refuseConditions(c.req.raw.headers);
    return next();
  });
  const { tokens } = authorizer;
  const ofDeployment = [groupRoutes(tokens), tokenRoutes(tokens), rootRoutes, probeRoutes, deploymentRoutes];
  app.route("/", routesOf(cluster, ofDeployment.flat()));
  const ofKeys = [kvRoutes, copyRoutes, txnRoutes, batchRoutes, watchRoutes, usageRoutes];
  const ofCoordination = [leaseRoutes, lockRoutes, electionRoutes];
  const ofAdministration = [backupRoutes, archiveRoutes(registrar), clusterRoutes, memberRoutes, probeRoutes];
  const ofCheck = [diagnosisRoutes, scratchRoutes];
  const ofGroup = routesOf(cluster, [...ofKeys, ...ofCoordination, ...ofAdministration, ...ofCheck].flat());
  app.route("/v1", ofGroup).route("/v1/groups/:group", ofGroup);
  app.notFound((c) => {
    return respondTo(
      new ApiError("not_found", "No such path. GET / lists the available ones. Encode a slash inside a name as %2F."),
      c,
      cluster,
    );
  });
  app.onError((error, c) => {
    return respondTo(error instanceof ApiError ? error : internalError(error, c.req.method), c, cluster);
  });
  return app;
}

const misplaced =
  "The API's paths begin with /v1/. To serve it below another path, use hono's mount(), which removes that path.";

/** Only keys have an ETag. */
function isOfKeys(path: string): boolean {
  return /^kv(?:\/|$)/.test(splitPath(path).rest);
}

/** Only clients who may use the group see its position. */
function respondTo(error: ApiError, c: ApiContext, cluster: ClusterClient): Response {
  const { group } = splitPath(c.req.path);
  const isShown = error.code !== "forbidden" && mayUseGroup(c.req.raw, group);
  return errorResponse(writesOf(c.req.raw).qualify(error), isShown ? cluster.lastPosition(group) : undefined);
}
