/** A user's Worker with the store, its binding and a replicated class. */

import {
  createApp,
  type Env,
  KeyValueNode as ShippedNode,
  type Raft,
  Replicated,
  replicas,
} from "../../../src/index.ts";

export { Raft } from "../../../src/index.ts";

interface ProjectEnv extends Env {
  readonly RAFT: Service<Raft>;
  readonly WRONG: Service<Raft>;
  readonly COUNTERS: DurableObjectNamespace<Counter>;
}

/** Gives some groups a wrong setting behind the back of `startCluster`, as a deploy would. */
function environmentOf<Given extends object>({ id }: DurableObjectState, env: Given): Given {
  return id.name?.startsWith("wrong") === true ? { ...env, RAFT_PROFILE: "wrold" } : env;
}

export class KeyValueNode extends ShippedNode {
  constructor(ctx: DurableObjectState, env: Env) {
    super(ctx, environmentOf(ctx, env));
  }
}

export class Counter extends Replicated {
  constructor(ctx: DurableObjectState, env: ProjectEnv) {
    super(ctx, environmentOf(ctx, env));
  }

  set(count: number): void {
    this.ctx.storage.kv.put("count", count);
  }
}

const app = createApp();

export default {
  async fetch(request, env, context): Promise<Response> {
    const [, route, name = ""] = new URL(request.url).pathname.split("/");
    try {
      if (route === "binding") await (name === "wrong" ? env.WRONG : env.RAFT).increment("count");
      else if (route === "replicas") await replicas(env.COUNTERS).get(name).set(1);
      else return await app.fetch(request, env, context);
      return new Response("done");
    } catch (error) {
      return new Response(String(error), { status: 503 });
    }
  },
} satisfies ExportedHandler<ProjectEnv>;
