/** `GET /` and `GET /openapi.json`: the descriptions of the API. */

import { mountPointOf } from "../../store/http/mount-point.ts";
import { describeApi } from "../openapi/document.ts";
import { refuseParameters } from "../../store/http/parameters.ts";
import { jsonResponse } from "../../store/http/respond.ts";
import { plainResource } from "../../store/http/routes/resource.ts";

/** Paths, and templates of paths. */
const signposts = {
  api: "/openapi.json",
  cluster: "/v1/cluster",
  health: "/v1/deployment/health",
  keys: "/v1/kv",
  key: "/v1/kv/{key}",
  groups: "/v1/groups/{group}/kv/{key}",
  objects: "/v1/objects",
  etcd: "/v3/kv/range",
  metrics: "/metrics",
  ready: "/readyz",
} as const;

function signpostsBelow(base: string): object {
  const paths = Object.entries(signposts).map(([name, path]) => [name, base + path] as const);
  return { service: "durable-raft", ...Object.fromEntries(paths) };
}

export const rootRoutes = [
  plainResource("/", { GET: { query: null, handle: ({ c }) => constant(c.req.raw, signpostsBelow) } }),
  plainResource("/openapi.json", {
    GET: { query: null, handle: ({ c }) => constant(c.req.raw, describeApi, { "cache-control": "no-cache" }) },
  }),
];

function constant(
  request: Request,
  describe: (base: string) => object,
  headers?: Readonly<Record<string, string>>,
): Response {
  refuseParameters(request);
  return jsonResponse(200, describe(mountPointOf(request).path), undefined, headers);
}
