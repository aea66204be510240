/** The counter of the guide to state machines, in a Worker that makes its own load. */

import { exactlyOnce, raftGroup, ReplicatedObject } from "../../src/index.ts";
import type { Sql } from "../../src/support/sql/sql.ts";
import type { CommittedCommand, StateMachine } from "../../src/node/state-machine.ts";

export class CounterNode extends ReplicatedObject {
  protected override createStateMachine(sql: Sql): StateMachine {
    sql.exec("CREATE TABLE IF NOT EXISTS counter (id INTEGER PRIMARY KEY, total INTEGER NOT NULL)");
    sql.exec("INSERT OR IGNORE INTO counter VALUES (0, 0)");
    const query = (): Uint8Array =>
      new TextEncoder().encode(`${sql.exec<{ total: number }>("SELECT total FROM counter").toArray()[0]?.total}`);
    const add = ({ command }: CommittedCommand): Uint8Array => {
      sql.exec("UPDATE counter SET total = total + ?", Number(new TextDecoder().decode(command)));
      return query();
    };
    return exactlyOnce(sql, { apply: (commands) => commands.map(add), query });
  }
}

export default {
  async fetch(request: Request, env: { readonly COUNTER: DurableObjectNamespace }): Promise<Response> {
    const { clients, each } = await request.json<{ clients: number; each: number }>();
    const counter = raftGroup(env.COUNTER, "counter", { timeoutMs: 60_000 });
    const send = async (): Promise<void> => {
      for (let count = 0; count < each; count += 1) await counter.propose("1");
    };
    await Promise.all(Array.from({ length: clients }, send));
    return new Response();
  },
};
