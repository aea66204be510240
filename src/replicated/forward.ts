/** Lets a node of an object answer a request with `onRequest`. */

import type { Target } from "../cluster/target.ts";
import { objectName } from "../protocol/calls.ts";
import { encodeCall } from "./call-codec.ts";
import { clientOf } from "./object-calls.ts";

/** Marks requests of the Worker's clients, which may not reach what only nodes and this library call. */
export const forwardedHeader = "x-replicated-request";

/** Any read does: it only finds a copy that is there. */
const greeting = encodeCall({ method: "", args: [] });
const attempts = 3;

export async function forward(target: Target, request: Request): Promise<Response> {
  const cluster = clientOf(target);
  cluster.locate(request);
  const isRepeatable = request.method === "GET" || request.method === "HEAD";
  for (let attempt = 1; ; attempt += 1) {
    const members = cluster.members(target);
    const { position } = await cluster.queryNodes(target, { query: greeting, members, consistency: "stale" });
    const forwarded = new Request(request);
    forwarded.headers.set(forwardedHeader, "1");
    try {
      return await target.env.RAFT_NODE.getByName(objectName(target.group, position.node)).fetch(forwarded);
    } catch (error) {
      if (!isRepeatable || attempt === attempts) throw error;
    }
  }
}
