/** A user's Worker with a store and a replicated class. */

import { createApp, type Env, Replicated, replicas, scheduled } from "../../../src/index.ts";

export { KeyValueNode, Raft } from "../../../src/index.ts";

interface ProjectEnv extends Env {
  readonly COUNTERS: DurableObjectNamespace<Counter>;
}

export class Counter extends Replicated {
  increment(): number {
    const count = (this.ctx.storage.kv.get<number>("count") ?? 0) + 1;
    this.ctx.storage.kv.put("count", count);
    this.ctx.storage.kv.put("ticket", crypto.randomUUID());
    return count;
  }
}

const app = createApp();

export default {
  async fetch(request, env, context): Promise<Response> {
    if (new URL(request.url).pathname !== "/count") return await app.fetch(request, env, context);
    return Response.json(await replicas(env.COUNTERS).get("any name/at all").increment());
  },
  scheduled,
} satisfies ExportedHandler<ProjectEnv>;
