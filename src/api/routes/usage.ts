/** `GET /usage`: how much the keys of the caller take up, and how much they may. */

import { Hono } from "hono";
import { type Access, requireWholeDeployment, spaceOf } from "../../cluster/access/access.ts";
import type { ClusterClient } from "../../cluster/cluster-client.ts";
import { systemTargetFor, type Target } from "../../cluster/target.ts";
import { accessOf } from "../../cluster/tokens/record.ts";
import { isTokenId } from "../../cluster/tokens/secret.ts";
import { TokenStore, unknownToken } from "../../cluster/tokens/token-store.ts";
import { type ApiContext, type ApiEnvironment, groupRequest } from "../group-request.ts";
import { onlyMethods } from "../method.ts";
import { read } from "../read.ts";
import { jsonResponse } from "../respond.ts";
import { noQuotas, quotasJson } from "../auth/token-request.ts";

export function usageRoutes(cluster: ClusterClient): Hono<ApiEnvironment> {
  const routes = new Hono<ApiEnvironment>();
  routes.get("/usage", (c) => showUsage(cluster, c));
  routes.all("/usage", onlyMethods("GET, HEAD"));
  return routes;
}

/**
 * Counts the keys with the caller's prefixes, whoever wrote them. Without a prefix, all keys of the group. Whoever
 * administers the tokens may ask for those of another one.
 */
async function showUsage(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const request = groupRequest(c, ["token"]);
  const { group } = request.target;
  const id = request.parameters.text("token");
  const access = id === undefined ? request.target.access : await accessOfToken(cluster, request.target, id);
  const prefixes = access === undefined ? [] : spaceOf(access);
  const { keys, bytes, revision, position } = await read(cluster, request, "usage", { kind: "usage", prefixes });
  const quotas = quotasJson(access?.quotas ?? noQuotas);
  return jsonResponse(200, { group, keys, bytes, quotas, revision }, position);
}

async function accessOfToken(cluster: ClusterClient, target: Target, id: string): Promise<Access> {
  requireWholeDeployment(target.access);
  const store = new TokenStore(cluster, systemTargetFor(target, requireWholeDeployment));
  const found = isTokenId(id) ? await store.find(id) : undefined;
  if (found === undefined) throw unknownToken();
  return accessOf(id, found.record);
}
