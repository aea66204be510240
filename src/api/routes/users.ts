/** `GET /users`: the users of etcd's API in all groups, which sign in without a token. */

import { requireWholeDeployment } from "../../cluster/access/access.ts";
import { systemTargetFor } from "../../cluster/target.ts";
import { UserStore } from "../../cluster/users/user-store.ts";
import { encodeCursor, keyBeforePage } from "../cursor.ts";
import type { GroupRequest } from "../group-request.ts";
import { jsonResponse } from "../respond.ts";
import { resource } from "./resource.ts";

export const userRoutes = [resource("/v1/users", { GET: listUsers })];

async function listUsers({ cluster, target, parameters }: GroupRequest): Promise<Response> {
  requireWholeDeployment(target.access);
  const store = new UserStore(cluster, systemTargetFor(target, requireWholeDeployment));
  const { groups, next } = await store.list(keyBeforePage(parameters));
  const users = groups.flatMap(({ group, enabled, users: all }) =>
    all.map(({ name, roles, createdBy = null }) => ({ group, name, roles, enabled, created_by: createdBy })),
  );
  return jsonResponse(200, { users, cursor: next && encodeCursor(next) }, undefined);
}
