/** `POST /cluster/skip`: takes a group past an entry of its log at which all nodes fail. */

import { Hono } from "hono";
import type { ClusterClient } from "../../cluster/cluster-client.ts";
import { skipEntry } from "../../cluster/skip-entry.ts";
import { type ApiContext, type ApiEnvironment, groupRequest } from "../group-request.ts";
import { readFields } from "../members-request.ts";
import { onlyMethods } from "../method.ts";
import { jsonResponse } from "../respond.ts";

export function skipRoutes(cluster: ClusterClient): Hono<ApiEnvironment> {
  const routes = new Hono<ApiEnvironment>();
  routes.post("/cluster/skip", (c) => skip(cluster, c));
  routes.all("/cluster/skip", onlyMethods("POST"));
  return routes;
}

/** The body names the entry as `GET /cluster` does: `{"entry": 17}`. */
async function skip(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { target, parameters } = groupRequest(c, ["force"]);
  const { group } = target;
  const force = parameters.firmFlag("force");
  const fields = await readFields(c.req.raw, ["entry", "onward"]);
  const entry = fields.number("entry");
  if (entry === 0) fields.refuse("entry", "must be the index of an entry, as GET /cluster shows it");
  const skipped = await skipEntry(cluster, target, entry, { force, onward: fields.flag("onward") });
  return jsonResponse(200, { group, ...skipped }, cluster.lastPosition(group));
}
