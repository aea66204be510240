/** A cart as a replicated object, and the same cart as one plain Durable Object. */

import { DurableObject } from "cloudflare:workers";
import { Replicated } from "../../src/replicated/replicated.ts";
import { replicas } from "../../src/replicated/caller/replicas.ts";
import type { Sql } from "../../src/state-machine.ts";

export { KeyValueNode } from "../../src/kv-node.ts";

const createItems = "CREATE TABLE IF NOT EXISTS items (sku TEXT PRIMARY KEY, count INTEGER NOT NULL)";

function addTo(sql: Sql, sku: string): number {
  sql.exec("INSERT INTO items VALUES (?, 1) ON CONFLICT DO UPDATE SET count = count + 1", sku);
  return totalOf(sql);
}

function totalOf(sql: Sql): number {
  return sql.exec<{ total: number }>("SELECT ifnull(sum(count), 0) AS total FROM items").toArray()[0]?.total ?? 0;
}

export class ReplicatedCart extends Replicated {
  static override readonly reads = ["total"];

  protected override onCreate(): void {
    this.sql.exec(createItems);
  }

  add(sku: string): number {
    return addTo(this.sql, sku);
  }

  total(): number {
    return totalOf(this.sql);
  }
}

export class PlainCart extends DurableObject {
  constructor(ctx: DurableObjectState, env: object) {
    super(ctx, env);
    ctx.storage.sql.exec(createItems);
  }

  add(sku: string): number {
    return addTo(this.ctx.storage.sql, sku);
  }

  total(): number {
    return totalOf(this.ctx.storage.sql);
  }
}

interface Environment {
  readonly REPLICATED: DurableObjectNamespace<ReplicatedCart>;
  readonly PLAIN: DurableObjectNamespace<PlainCart>;
}

export default {
  /** The path is `/KIND/NAME`. A PUT adds an item. */
  async fetch({ method, url }: Request, { REPLICATED, PLAIN }: Environment, ctx: ExecutionContext): Promise<Response> {
    const [, kind, name = ""] = new URL(url).pathname.split("/");
    const cart = kind === "plain" ? PLAIN.getByName(name) : replicas(REPLICATED).get(name, { timeoutMs: 60_000, ctx });
    return Response.json(method === "PUT" ? await cart.add(`sku-${Date.now() % 10}`) : await cart.total());
  },
};
