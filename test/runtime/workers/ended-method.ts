/** A Worker whose replicated class has methods that the runtime ends without `finally`. */

import { DurableObject } from "cloudflare:workers";
import { replicas } from "../../../src/classes/caller/replicas.ts";
import { Replicated } from "../../../src/classes/replicated.ts";

interface Env {
  readonly TALLY: DurableObjectNamespace<Tally>;
  readonly PLAIN: DurableObjectNamespace<Plain>;
}

let isArmed = false;

export class Tally extends Replicated<Env> {
  add(): number {
    const count = (this.ctx.storage.kv.get<number>("count") ?? 0) + 1;
    this.ctx.storage.kv.put("count", count);
    if (!isArmed) return count;
    isArmed = false;
    // Local workerd has no CPU limit. The platform's own `abort` ends code in the same way.
    (Object.getPrototypeOf(this.ctx) as DurableObjectState).abort.call(this.ctx, "exceeded its CPU time limit");
    return count;
  }

  addLater(): Promise<number> {
    return Promise.resolve().then(() => this.add());
  }
}

export class Plain extends DurableObject {
  async works(): Promise<boolean> {
    const beforeMs = Date.now();
    await scheduler.wait(5);
    clearInterval(setInterval(() => undefined, 5));
    await new Promise((resolve) => void setTimeout(resolve, 5));
    return Date.now() > beforeMs && (await fetch("data:,")).ok && new WebSocketPair()[0] instanceof WebSocket;
  }
}

export default {
  async fetch({ url }: Request, env: Env): Promise<Response> {
    const method = new URL(url).pathname.slice(1) as "add" | "addLater";
    const tally = (name: string) => replicas(env.TALLY).get(`${method}-${name}`, { timeoutMs: 30_000 });
    await tally("ended")[method]();
    await tally("other").add();
    isArmed = true;
    return Response.json({
      ended: await tally("ended")[method](),
      isArmed,
      worker: await Plain.prototype.works(),
      plain: await env.PLAIN.getByName("plain").works(),
      other: await tally("other").add(),
      fresh: await tally("fresh").add(),
    });
  },
};
