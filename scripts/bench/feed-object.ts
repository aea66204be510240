/** The store, and beside it a replicated object that sends messages on demand. */

import type { Env } from "../../src/env.ts";
import { replicas } from "../../src/replicated/caller/replicas.ts";
import { Replicated } from "../../src/replicated/replicated.ts";
import store from "../../src/worker.ts";

export { KeyValueNode } from "../../src/kv-node.ts";

export class Speaker extends Replicated {
  say(count: number, chars: number): void {
    for (let said = 0; said < count; said += 1) this.send("lines", "x".repeat(chars));
  }
}

interface Environment extends Env {
  readonly SPEAKERS: DurableObjectNamespace<Speaker>;
}

export default {
  /** `/speaker/NAME` connects, and `/speaker/NAME/COUNT/CHARS` sends messages. */
  async fetch(request: Request, env: Environment, ctx: ExecutionContext): Promise<Response> {
    const [, first, name = "", count, chars] = new URL(request.url).pathname.split("/");
    if (first !== "speaker") return await store.fetch(request, env, ctx);
    const speaker = replicas(env.SPEAKERS).get(name);
    if (count === undefined) return await speaker.connect(request, { topics: ["lines"] });
    await speaker.say(Number(count), Number(chars));
    return new Response(null, { status: 204 });
  },
};
