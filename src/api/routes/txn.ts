/** `POST /txn`: an atomic transaction of compares and operations. */

import { Hono } from "hono";
import { type ApiContext, type ApiEnvironment, groupRequest } from "../group-request.ts";
import type { ClusterClient } from "../../cluster/cluster-client.ts";
import { readJsonBody } from "../body/json-fields.ts";
import { onlyMethods } from "../method.ts";
import { OperationReader } from "../operations.ts";
import { txnJson } from "../operation-results.ts";
import { jsonResponse } from "../respond.ts";
import { idempotencyOf } from "../idempotency.ts";
import { StoreClient } from "../../cluster/store/store.ts";

export function txnRoutes(cluster: ClusterClient): Hono<ApiEnvironment> {
  const routes = new Hono<ApiEnvironment>();
  routes.post("/txn", (c) => transact(cluster, c));
  routes.all("/txn", onlyMethods("POST"));
  return routes;
}

/** Returns 200 even if the compares failed: see `succeeded`. */
async function transact(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { request, headers, target } = groupRequest(c);
  const idempotencyKey = idempotencyOf(headers);
  const body = await readJsonBody(request);
  const build = (nowMs: number) => new OperationReader(nowMs).txn(body, "");
  const { txn, revision, position } = await new StoreClient(cluster, target).command("txn", build, { idempotencyKey });
  return jsonResponse(200, { ...txnJson(txn, build(0)), revision }, position);
}
