/** Routes of keys and values. */

import { Hono } from "hono";
import type { ApiEnvironment } from "../group-request.ts";
import type { ClusterClient } from "../../cluster/cluster-client.ts";
import { isIncrement } from "../key-path.ts";
import { onlyMethods } from "../method.ts";
import { copyRoutes } from "./copy.ts";
import { deleteKey, deleteKeys, incrementKey, putKey } from "./kv-write.ts";
import { revertKey } from "./kv-revert.ts";
import { getKey, getKeys } from "./kv-read.ts";
import { listKeys } from "./kv-list.ts";

export function kvRoutes(cluster: ClusterClient): Hono<ApiEnvironment> {
  const routes = new Hono<ApiEnvironment>();
  // The wildcard also matches `/kv` itself, so the routes of `/kv` come first. hono runs `GET` handlers for HEAD.
  routes.get("/kv", (c) => listKeys(cluster, c));
  routes.delete("/kv", (c) => deleteKeys(cluster, c));
  routes.all("/kv", onlyMethods("GET, HEAD, DELETE"));
  routes.get("/kv/*", (c) => getKey(cluster, c));
  routes.put("/kv/*", (c) => putKey(cluster, c));
  routes.delete("/kv/*", (c) => deleteKey(cluster, c));
  // Keys may end with `/increment`, too. Only the last segment of the path names the action. A parameter names the other
  // action, so each key has both.
  routes.post("/kv/*", (c) =>
    (isIncrement(c.req.path) && c.req.query("revert") === undefined ? incrementKey : revertKey)(cluster, c),
  );
  routes.all("/kv/*", onlyMethods("GET, HEAD, PUT, DELETE, POST"));
  routes.post("/get", (c) => getKeys(cluster, c));
  routes.all("/get", onlyMethods("POST"));
  return routes.route("/", copyRoutes(cluster));
}
