/** `GET /usage`: how much the keys of the caller take up, and how much they may. */

import { type Access, requireWholeDeployment, spaceOf } from "../../cluster/access/access.ts";
import type { ClusterClient } from "../../cluster/cluster-client.ts";
import { systemTargetFor, type Target } from "../../cluster/target.ts";
import { accessOf } from "../../cluster/tokens/record.ts";
import { isTokenId } from "../../cluster/tokens/secret.ts";
import { TokenStore, unknownToken } from "../../cluster/tokens/token-store.ts";
import type { GroupRequest } from "../group-request.ts";
import { read } from "../read.ts";
import { jsonResponse } from "../respond.ts";
import { noQuotas, quotasJson } from "../auth/token-request.ts";
import { resource } from "./resource.ts";

export const usageRoutes = [resource("/usage", { GET: showUsage })];

/**
 * Counts the keys with the caller's prefixes, whoever wrote them. Without a prefix, all keys of the group. Whoever
 * administers the tokens may ask for those of another one.
 */
async function showUsage(request: GroupRequest): Promise<Response> {
  const { cluster, target, parameters } = request;
  const id = parameters.text("token");
  const access = id === undefined ? target.access : await accessOfToken(cluster, target, id);
  const prefixes = access === undefined ? [] : spaceOf(access);
  const { keys, bytes, revision, position } = await read(request, "usage", { kind: "usage", prefixes });
  const quotas = quotasJson(access?.quotas ?? noQuotas);
  return jsonResponse(200, { group: target.group, keys, bytes, quotas, revision }, position);
}

async function accessOfToken(cluster: ClusterClient, target: Target, id: string): Promise<Access> {
  requireWholeDeployment(target.access);
  const store = new TokenStore(cluster, systemTargetFor(target, requireWholeDeployment));
  const found = isTokenId(id) ? await store.find(id) : undefined;
  if (found === undefined) throw unknownToken();
  return accessOf(id, found.record);
}
