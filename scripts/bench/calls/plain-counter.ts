/** The counter as a plain Durable Object. */

import { DurableObject } from "cloudflare:workers";
import { addOne, createCounter, totalOf } from "./counter.ts";

export class PlainCounter extends DurableObject {
  constructor(ctx: DurableObjectState, env: Cloudflare.Env) {
    super(ctx, env);
    createCounter(ctx.storage.sql);
  }

  add(): number {
    return addOne(this.ctx.storage.sql);
  }

  total(): number {
    return totalOf(this.ctx.storage.sql);
  }
}
