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

  /** Uses the key-value API, which a wrapped class serves from a table of the library. */
  async rotate(number: number): Promise<void> {
    const { storage } = this.ctx;
    await storage.put(`key${number}`, await storage.get(`key${number - 1}`).then(String));
    await storage.list({ start: `key${number}`, limit: 2 });
    if (number % 4 === 0) await storage.delete(`key${number - 2}`);
  }

  total(): number {
    return totalOf(this.ctx.storage.sql);
  }
}
