/** `GET /users`: the users of etcd's API in all groups, which sign in without a token. */

import { Hono } from "hono";
import { requireWholeDeployment } from "../../cluster/access/access.ts";
import type { ClusterClient } from "../../cluster/cluster-client.ts";
import { systemTargetFor } from "../../cluster/target.ts";
import { UserStore } from "../../cluster/users/user-store.ts";
import { encodeCursor, keyBeforePage } from "../cursor.ts";
import { type ApiContext, type ApiEnvironment, groupRequest } from "../group-request.ts";
import { onlyMethods } from "../method.ts";
import { jsonResponse } from "../respond.ts";

export function userRoutes(cluster: ClusterClient): Hono<ApiEnvironment> {
  const routes = new Hono<ApiEnvironment>();
  routes.get("/users", (c) => listUsers(cluster, c));
  routes.all("/users", onlyMethods("GET, HEAD"));
  return routes;
}

async function listUsers(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { target, parameters } = groupRequest(c, ["cursor"]);
  requireWholeDeployment(target.access);
  const store = new UserStore(cluster, systemTargetFor(target, requireWholeDeployment));
  const { groups, next } = await store.list(keyBeforePage(parameters));
  const users = groups.flatMap(({ group, enabled, users: all }) =>
    all.map(({ name, roles, createdBy = null }) => ({ group, name, roles, enabled, created_by: createdBy })),
  );
  return jsonResponse(200, { users, cursor: next && encodeCursor(next) }, undefined);
}
