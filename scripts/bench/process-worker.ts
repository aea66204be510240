/** The shipped Worker for `--processes`, whose nodes call each other directly over loopback. */

import { createApp } from "../../src/deployment/app.ts";
import type { Env } from "../../src/support/settings/env.ts";
import { KeyValueNode as ShippedNode } from "../../src/store/node.ts";
import { deliver, deliveryPath, nodeOf } from "../../test/runtime/chaos/routed-namespace.ts";

interface ProcessEnv extends Env {
  /** The node of this process. That of the Worker has none. */
  readonly OWN_NODE: string;
}

/** The origin of each node's process, which is known only when all have started. Other objects, such as records, live with n1. */
let origins: Readonly<Record<string, string>> = {};
/** Each stands for an isolate: it has its own view of the group, and bundles only its own calls. */
const apps: ReturnType<typeof createApp>[] = [];
const routedEnvs = new WeakMap<Env, Env>();

function routed(env: ProcessEnv): Env {
  const getByName = (name: string, options?: DurableObjectNamespaceGetDurableObjectOptions): object => {
    const node = nodeOf(name) in origins ? nodeOf(name) : "n1";
    if (node === env.OWN_NODE) return env.RAFT_NODE.getByName(name, options);
    const base = `${origins[node]}${deliveryPath}${encodeURIComponent(name)}`;
    return { fetch: (url: string, init?: RequestInit) => fetch(base + new URL(url).pathname, init) };
  };
  const known = routedEnvs.get(env) ?? { ...env, RAFT_NODE: { getByName } as unknown as DurableObjectNamespace };
  routedEnvs.set(env, known);
  return known;
}

export class KeyValueNode extends ShippedNode {
  constructor(ctx: DurableObjectState, env: ProcessEnv) {
    super(ctx, routed(env));
  }
}

export default {
  async fetch(request: Request, env: ProcessEnv, ctx: ExecutionContext): Promise<Response> {
    if (request.url.includes(deliveryPath)) return await deliver(request, env.RAFT_NODE);
    if (request.url.endsWith("/origins")) return Response.json((origins = await request.json()));
    const isolate = Number(request.headers.get("x-isolate"));
    return await (apps[isolate] ??= createApp()).fetch(request, routed(env), ctx);
  },
};
