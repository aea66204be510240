/** Replicated objects that reach outside of themselves, and the services that they call. */

import type { EffectResult, FetchAnswer } from "../../../src/classes/effects/effect.ts";
import { Replicated } from "../../../src/classes/replicated.ts";

export class Shop extends Replicated {
  static override readonly reads = ["events"];

  protected override onCreate(): void {
    this.sql.exec("CREATE TABLE events (id INTEGER PRIMARY KEY, text TEXT NOT NULL)");
  }

  /** Books an item in another replicated object, and learns the total there. */
  order(cart: string, sku: string, count: number): string {
    this.note(`ordered ${sku}`);
    return this.after({ object: "CART", name: cart, call: "add", args: [sku, count], then: "ordered" });
  }

  protected ordered(result: EffectResult<{ readonly total: number }>): void {
    this.note(result.ok ? `total ${result.value.total}` : `${result.error.name}: ${result.error.message}`);
  }

  pay(url: string): void {
    this.after({ fetch: url, method: "POST", body: "5 EUR", then: "paid" });
  }

  protected paid(result: EffectResult<FetchAnswer>): void {
    this.note(result.ok ? `${result.value.status} ${result.value.body}` : result.error.message);
  }

  tell(message: string): void {
    this.after({ queue: "MESSAGES", message });
  }

  remind(inMs: number, text: string): number {
    return this.schedule(inMs, "note", text);
  }

  note(text: string): void {
    this.sql.exec("INSERT INTO events (text) VALUES (?)", text);
  }

  events(): string[] {
    const rows = this.sql.exec<{ text: string }>("SELECT text FROM events ORDER BY id").toArray();
    return rows.map(({ text }) => text);
  }
}
