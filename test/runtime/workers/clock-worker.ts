/** A user's Worker with alarms in a replicated class, a wrapped class and a plain one. */

import { DurableObject } from "cloudflare:workers";
import { replicas, replicate, Replicated } from "../../../src/index.ts";

export { KeyValueNode, Raft } from "../../../src/index.ts";

export class Scheduled extends Replicated {
  start(everyMs: number): void {
    this.schedule(everyMs, "ring", everyMs);
  }

  say(text: string): string {
    this.send("all", text);
    return text;
  }

  ring(everyMs: number): void {
    this.ctx.storage.kv.put("times", [...this.times(), Date.now()]);
    this.start(everyMs);
  }

  times(): number[] {
    return this.ctx.storage.kv.get<number[]>("times") ?? [];
  }
}

export class Plain extends DurableObject {
  async start(everyMs: number): Promise<void> {
    this.ctx.storage.kv.put("everyMs", everyMs);
    await this.ctx.storage.setAlarm(Date.now() + everyMs);
  }

  override async alarm(): Promise<void> {
    await scheduler.wait(30);
    this.ctx.storage.kv.put("times", [...this.times(), new Date().getTime()]);
    await this.start(this.ctx.storage.kv.get<number>("everyMs") ?? 0);
  }

  times(): number[] {
    return this.ctx.storage.kv.get<number[]>("times") ?? [];
  }
}

export const Waiting = replicate(Plain);

declare const Temporal: { Now: { instant(): { epochMilliseconds: number } } };

export default {
  async fetch(request, env): Promise<Response> {
    const [, binding = "", everyMs] = new URL(request.url).pathname.split("/");
    const namespace = env[binding];
    if (namespace === undefined) {
      return Response.json([Date.now(), new Date().getTime(), Temporal.Now.instant().epochMilliseconds]);
    }
    const pinged = () => replicas(namespace).get("pinged");
    if (request.headers.has("upgrade")) return await pinged().connect(request, { topics: ["all"] });
    if (request.method === "POST") return Response.json(await pinged().say(await request.text()));
    const object = binding === "Plain" ? namespace.getByName("one") : replicas(namespace).get("one");
    if (everyMs !== undefined) await object.start(Number(everyMs));
    return Response.json(await object.times());
  },
} satisfies ExportedHandler<Record<string, DurableObjectNamespace<Scheduled>>>;
