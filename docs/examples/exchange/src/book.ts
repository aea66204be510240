/** An order book that matches by price, and then by the position in the log. */

import { exactlyOnce, ReplicatedObject } from "durable-raft";
import type { CommittedCommand, Sql, StateMachine } from "durable-raft";

export type Order = { trader: string; side: "buy" | "sell"; price: number; quantity: number };
export type OpenOrder = Order & { id: number };
export type Trade = { buyer: string; seller: string; price: number; quantity: number };

/** Bounds the work of one command. What is left of the order after so many trades is cancelled. */
const maxTrades = 100;

const encode = (value: unknown): Uint8Array => new TextEncoder().encode(JSON.stringify(value));

function createBook(sql: Sql): StateMachine {
  sql.exec(`CREATE TABLE IF NOT EXISTS orders (
    id INTEGER PRIMARY KEY, trader TEXT NOT NULL, side TEXT NOT NULL, price INTEGER NOT NULL, quantity INTEGER NOT NULL
  )`);
  sql.exec("CREATE INDEX IF NOT EXISTS asks ON orders (price) WHERE side = 'sell'");
  sql.exec("CREATE INDEX IF NOT EXISTS bids ON orders (price DESC) WHERE side = 'buy'");

  function best(side: Order["side"], count: number): OpenOrder[] {
    const which = side === "sell" ? "side = 'sell' ORDER BY price" : "side = 'buy' ORDER BY price DESC";
    return sql.exec<OpenOrder>(`SELECT * FROM orders WHERE ${which}, id LIMIT ?`, count).toArray();
  }

  function place({ command, index: id }: CommittedCommand): Uint8Array {
    const { trader, side, price, quantity: wanted } = JSON.parse(new TextDecoder().decode(command)) as Order;
    const trades: Trade[] = [];
    let left = wanted;
    while (left > 0 && trades.length < maxTrades) {
      const [other] = best(side === "buy" ? "sell" : "buy", 1);
      if (other === undefined || (side === "buy" ? other.price > price : other.price < price)) {
        sql.exec("INSERT INTO orders VALUES (?, ?, ?, ?, ?)", id, trader, side, price, left);
        return encode({ id, trades, open: left });
      }
      const quantity = Math.min(left, other.quantity);
      if (quantity === other.quantity) sql.exec("DELETE FROM orders WHERE id = ?", other.id);
      else sql.exec("UPDATE orders SET quantity = quantity - ? WHERE id = ?", quantity, other.id);
      const [buyer, seller] = side === "buy" ? [trader, other.trader] : [other.trader, trader];
      trades.push({ buyer, seller, price: other.price, quantity });
      left -= quantity;
    }
    return encode({ id, trades, open: 0 });
  }

  return {
    apply: (commands) => commands.map(place),
    query: () => encode({ bids: best("buy", 10), asks: best("sell", 10) }),
  };
}

export class BookNode extends ReplicatedObject {
  protected override createStateMachine(sql: Sql): StateMachine {
    return exactlyOnce(sql, createBook(sql));
  }
}
