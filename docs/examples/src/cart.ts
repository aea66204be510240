/** A shopping cart: one object for each customer, the same in all of the customer's tabs. */

import { Replicated, replicas } from "durable-raft";
import type { Env } from "./env.ts";

const prices: Readonly<Record<string, number>> = { tea: 6, mug: 12, kettle: 39 };

interface Item extends Record<string, string | number> {
  readonly sku: string;
  readonly count: number;
}

export class Cart extends Replicated {
  static override readonly reads = ["content"];

  protected override onCreate(): void {
    this.sql.exec("CREATE TABLE items (sku TEXT PRIMARY KEY, count INTEGER NOT NULL)");
  }

  /** Adds so many, or removes them if there are fewer than none. */
  change(sku: string, by: number): void {
    if (!(sku in prices)) throw new RangeError(`We do not sell ${sku}.`);
    const add = "INSERT INTO items VALUES (?, ?) ON CONFLICT DO UPDATE SET count = count + excluded.count";
    this.sql.exec(add, sku, by);
    this.sql.exec("DELETE FROM items WHERE count <= 0");
    this.send("cart", this.content());
  }

  content(): { items: Item[]; total: number } {
    const items = this.sql.exec<Item>("SELECT sku, count FROM items ORDER BY sku").toArray();
    return { items, total: items.reduce((sum, { sku, count }) => sum + count * (prices[sku] ?? 0), 0) };
  }
}

export async function serveCart(request: Request, env: Env): Promise<Response> {
  const parameters = new URL(request.url).searchParams;
  // In a shop, this is who has signed in.
  const cart = replicas(env.CARTS).get(parameters.get("customer") ?? "guest");
  if (request.method !== "POST") return await cart.connect(request, { topics: ["cart"], state: "content" });
  const { sku, by } = await request.json<{ sku: string; by: number }>();
  await cart.change(sku, by);
  return new Response(null, { status: 204 });
}
