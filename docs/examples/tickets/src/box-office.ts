/** The orders and payments of one event. */

import { type EffectResult, type FetchAnswer, Replicated } from "durable-raft";

const priceCents = 2500;

export interface Order extends Record<string, string> {
  readonly id: string;
  readonly seat: string;
  readonly buyer: string;
  /** An order holds its seat in every state but `declined`. */
  readonly state: "paying" | "paid" | "declined" | "unknown";
}

export class BoxOffice extends Replicated<{ readonly PAY_URL: string }> {
  static override readonly reads = ["orders"];

  protected override onCreate(): void {
    // A new order replaces a declined one.
    this.sql.exec("CREATE TABLE orders (seat TEXT PRIMARY KEY, id TEXT UNIQUE, buyer TEXT, state TEXT)");
  }

  orders(): Order[] {
    return this.sql.exec<Order>("SELECT * FROM orders ORDER BY seat").toArray();
  }

  /** Holds the seat and starts its payment. A buyer who repeats the call gets the order that holds the seat. */
  buy(seat: string, buyer: string, card: string): Order | { error: string } {
    const held = this.sql.exec<Order>("SELECT * FROM orders WHERE state <> 'declined'").toArray();
    const holder = held.find((order) => order.seat === seat);
    if (holder !== undefined) return holder.buyer === buyer ? holder : { error: "This seat is taken." };
    if (held.filter((order) => order.buyer === buyer).length >= 2) return { error: "You can buy at most two seats." };

    const order: Order = { id: crypto.randomUUID(), seat, buyer, state: "paying" };
    this.sql.exec("REPLACE INTO orders VALUES (?, ?, ?, ?)", seat, order.id, buyer, order.state);
    this.send("orders", order);
    // The request commits with the order. All its attempts have the same Idempotency-Key.
    this.after({
      fetch: this.env.PAY_URL,
      method: "POST",
      secretHeaders: { authorization: "PAY_KEY" },
      body: JSON.stringify({ order: order.id, card, cents: priceCents }),
      // A payment that keeps failing does not hold up other orders.
      lane: order.id,
      then: ["charged", order.id],
    });
    return order;
  }

  protected charged(result: EffectResult<FetchAnswer>, id: string): void {
    // If the retries have ended without an answer, the provider may still have charged the card.
    const state = !result.ok ? "unknown" : result.value.status === 200 ? "paid" : "declined";
    const [order] = this.sql.exec<Order>("UPDATE orders SET state = ? WHERE id = ? RETURNING *", state, id).toArray();
    if (order !== undefined) this.send("orders", order);
  }
}
