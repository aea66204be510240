/** `GET /` and `GET /openapi.json`: the descriptions of the API. */

import { describeApi } from "../openapi/document.ts";
import { refuseParameters } from "../parameters.ts";
import { jsonResponse } from "../respond.ts";
import { plainResource } from "./resource.ts";

/** Paths, and templates of paths. */
const signposts = {
  service: "durable-raft",
  api: "/openapi.json",
  cluster: "/v1/cluster",
  health: "/v1/deployment/health",
  keys: "/v1/kv",
  key: "/v1/kv/{key}",
  groups: "/v1/groups/{group}/kv/{key}",
  etcd: "/v3/kv/range",
  metrics: "/metrics",
  ready: "/readyz",
} as const;

/** Built on the first request, to keep the start of an isolate short. */
let document: object | undefined;

export const rootRoutes = [
  plainResource("/", { GET: ({ c }) => constant(c.req.raw, signposts) }),
  plainResource("/openapi.json", {
    GET: ({ c }) => constant(c.req.raw, (document ??= describeApi()), { "cache-control": "no-cache" }),
  }),
];

function constant(request: Request, body: object, headers?: Readonly<Record<string, string>>): Response {
  refuseParameters(request);
  return jsonResponse(200, body, undefined, headers);
}
