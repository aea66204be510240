/** An ordinary class whose objects are replicated. */

import { Replicated } from "../../../src/classes/replicated.ts";

export class Cart extends Replicated {
  static override readonly reads = ["total", "items", "next"];
  #rows: Iterator<unknown> | undefined;

  protected override onCreate(): void {
    this.sql.exec("CREATE TABLE items (sku TEXT PRIMARY KEY, count INTEGER NOT NULL, added TEXT NOT NULL)");
  }

  add(sku: string, count = 1): { readonly total: number; readonly at: Date } {
    const insert = "INSERT INTO items VALUES (?, ?, ?) ON CONFLICT DO UPDATE SET count = count + excluded.count";
    this.sql.exec(insert, sku, count, new Date().toISOString());
    if (this.total() > 100) throw Object.assign(new RangeError("The cart is full."), { most: 100 });
    return { total: this.total(), at: new Date() };
  }

  /** Uses statements as people write them for plain objects. */
  restock(): string | undefined {
    this.sql.exec("INSERT INTO items VALUES ('a', 1, ''); INSERT INTO items VALUES ('b', 1, '')");
    try {
      this.sql.exec("UPDATE items SET count = 7; INSERT INTO items VALUES ('a', 1, '')");
    } catch {
      this.sql.exec("UPDATE items SET added = 'caught'");
    }
    return this.clear();
  }

  /** Reads only one of the rows that its statement returns. */
  clear(): string | undefined {
    const [first] = this.sql.exec<{ sku: string }>("DELETE FROM items WHERE count > 0 RETURNING sku");
    this.add("after");
    return first?.sku;
  }

  /** Reads only the first row of a statement. */
  first(statement: string): unknown {
    this.#rows = this.sql.exec(statement)[Symbol.iterator]();
    return this.#rows.next().value;
  }

  /** Reads on in the statement of `first`. */
  next(): unknown {
    return this.#rows?.next().value;
  }

  total(): number {
    const [row] = this.sql.exec<{ total: number }>("SELECT ifnull(sum(count), 0) AS total FROM items").toArray();
    return row?.total ?? 0;
  }

  items(): Map<string, number> {
    const rows = this.sql.exec<{ sku: string; count: number }>("SELECT sku, count FROM items ORDER BY sku").toArray();
    return new Map(rows.map(({ sku, count }) => [sku, count]));
  }
}
