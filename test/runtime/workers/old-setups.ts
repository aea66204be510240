/** A Worker with a wrapped class that waits, and with classes whose ids have no name, as in runtimes before 2026-03-26. */

import { DurableObject } from "cloudflare:workers";
import { Replicated, replicas, replicate } from "../../../src/index.ts";

class Plain extends DurableObject {
  count(): number {
    return 1;
  }

  async wait(): Promise<string> {
    await new Promise((resolve) => setTimeout(resolve, 1));
    return "waited";
  }
}

type Bindings = Record<"WAITER" | "WRAPPED" | "EXTENDING", DurableObjectNamespace<Waiter>>;

function withoutName(ctx: DurableObjectState, namespace: Bindings["WAITER"]): DurableObjectState {
  return Object.defineProperty(ctx, "id", { value: namespace.idFromString(String(ctx.id)), configurable: true });
}

export class Waiter extends replicate(Plain) {}

export class NamelessWrapped extends replicate(Plain) {
  constructor(ctx: DurableObjectState, env: Bindings) {
    super(withoutName(ctx, env.WRAPPED), env);
  }
}

export class NamelessExtending extends Replicated {
  constructor(ctx: DurableObjectState, env: Bindings) {
    super(withoutName(ctx, env.EXTENDING), env);
  }
}

export default {
  /** Takes the path `/BINDING/method`. */
  async fetch(request: Request, env: Bindings): Promise<Response> {
    const [, binding, method] = new URL(request.url).pathname.split("/") as [string, keyof Bindings, "count" | "wait"];
    const stub = replicas(env[binding]).get("a", { timeoutMs: 60_000 });
    return new Response(await stub[method]().then(String, String));
  },
};
