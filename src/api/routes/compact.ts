/** `POST /compact`: deletes the history before a revision. */

import { Hono } from "hono";
import { type ApiContext, type ApiEnvironment, groupRequest } from "../group-request.ts";
import type { ClusterClient } from "../../cluster/cluster-client.ts";
import { Fields, readJsonBody } from "../body/json-fields.ts";
import { onlyMethods } from "../method.ts";
import { jsonResponse } from "../respond.ts";
import { idempotencyOf } from "../idempotency.ts";
import { StoreClient } from "../../cluster/store/store.ts";

export function compactRoutes(cluster: ClusterClient): Hono<ApiEnvironment> {
  const routes = new Hono<ApiEnvironment>();
  routes.post("/compact", (c) => compact(cluster, c));
  routes.all("/compact", onlyMethods("POST"));
  return routes;
}

/** The body is `{"revision": 7}`. That revision and later ones remain readable. */
async function compact(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { request, headers, target } = groupRequest(c);
  const idempotencyKey = idempotencyOf(headers);
  const fields = new Fields(await readJsonBody(request), "", ["revision"]);
  const compactRevision = fields.number("revision");
  if (compactRevision < 1) fields.refuse("revision", "must be a positive integer");
  const body = { kind: "compact", revision: compactRevision } as const;
  const { revision, position } = await new StoreClient(cluster, target).command("compacted", body, { idempotencyKey });
  return jsonResponse(200, { compact_revision: compactRevision, revision }, position);
}
