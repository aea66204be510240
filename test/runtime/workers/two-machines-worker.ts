/** A Worker with the store and two state machines, each of which keeps orders for an hour. */

import { exactlyOnce, raftGroup, ReplicatedObject, type Sql, type StateMachine } from "../../../src/index.ts";

export { KeyValueNode } from "../../../src/index.ts";

export class BookNode extends ReplicatedObject {
  protected override createStateMachine(sql: Sql): StateMachine {
    sql.exec("CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY, expires INTEGER NOT NULL)");
    const query = (): Uint8Array => new TextEncoder().encode(String(sql.exec("SELECT * FROM orders").toArray().length));
    return exactlyOnce(sql, {
      tables: ["orders"],
      apply: (commands) =>
        commands.map(({ command, index, timeMs }) => {
          sql.exec("DELETE FROM orders WHERE expires <= ?", timeMs);
          if (command.length > 0) sql.exec("INSERT INTO orders VALUES (?, ?)", index, timeMs + 3_600_000);
          return query();
        }),
      query,
      nextTimerMs: () => sql.exec<{ ms: number | null }>("SELECT min(expires) AS ms FROM orders").toArray()[0]!.ms,
      timerCommand: () => new Uint8Array(),
    });
  }
}

export class QueueNode extends BookNode {}

export default {
  /** The path is `/BINDING/group/action`. */
  async fetch(request: Request, env: Record<string, DurableObjectNamespace>): Promise<Response> {
    const [, binding = "", name = "", action] = new URL(request.url).pathname.split("/");
    if (env[binding] === undefined) return new Response(null, { status: 404 });
    const group = raftGroup(env[binding], name, { timeoutMs: 30_000 });
    if (action === "status") return Response.json(await group.$admin.status());
    return new Response(await (action === "place" ? group.propose("place") : group.query()));
  },
};
