/** A Worker without a store, whose state machine runs SQL and is in the backup plan. */

import {
  exactlyOnce,
  raftGroup,
  ReplicatedObject,
  scheduled,
  type Sql,
  type StateMachine,
  withMount,
} from "../../src/index.ts";

const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];

export class BookNode extends ReplicatedObject {
  /** It can't start beside an order without a price. */
  protected override createStateMachine(sql: Sql): StateMachine {
    sql.exec("CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY, price INTEGER, note TEXT)");
    if ("STRICT" in this.env && sql.exec("SELECT 1 FROM orders WHERE price IS NULL").toArray().length > 0) {
      throw new Error("an order has no price");
    }
    const run = (text: Uint8Array): Uint8Array =>
      encoder.encode(JSON.stringify(sql.exec(decoder.decode(text)).toArray()));
    return exactlyOnce(sql, { apply: (commands) => commands.map(({ command }) => run(command)), query: run });
  }
}

const worker = {
  async fetch(request: Request, env: { readonly BOOK: DurableObjectNamespace }): Promise<Response> {
    const book = raftGroup(env.BOOK, new URL(request.url).pathname.slice(1));
    return new Response(await book.propose(await request.text()));
  },
};

export default { ...withMount(worker, "/raft"), scheduled };
