/** A Worker with a counter in each kind of group but the store, and the store. */

import { DurableObject } from "cloudflare:workers";
import { exactlyOnce, raftGroup, replicas, replicate, Replicated, ReplicatedObject } from "../../../src/index.ts";
import type { Sql, StateMachine } from "../../../src/index.ts";

export { KeyValueNode } from "../../../src/index.ts";

const encoded = (count: unknown): Uint8Array => new TextEncoder().encode(String(count));

export class Machine extends ReplicatedObject {
  protected override createStateMachine(sql: Sql): StateMachine {
    sql.exec("CREATE TABLE IF NOT EXISTS clicks (id INTEGER PRIMARY KEY)");
    const count = (): Uint8Array => encoded(sql.exec("SELECT * FROM clicks").toArray().length);
    const add = (): Uint8Array => {
      sql.exec("INSERT INTO clicks VALUES (NULL)");
      return count();
    };
    return exactlyOnce(sql, { apply: (commands) => commands.map(add), query: count });
  }
}

/** Keeps its count in a variable, which no snapshot has. */
export class Forgetful extends ReplicatedObject {
  protected override createStateMachine(sql: Sql): StateMachine {
    // Without any table, its commands would be refused.
    sql.exec("CREATE TABLE IF NOT EXISTS unused (id INTEGER PRIMARY KEY)");
    let count = 0;
    return exactlyOnce(sql, { apply: (commands) => commands.map(() => encoded(++count)), query: () => encoded(count) });
  }
}

export class Class extends Replicated {
  add(): number {
    const count = (this.ctx.storage.kv.get<number>("count") ?? 0) + 1;
    this.ctx.storage.kv.put("count", count);
    return count;
  }
}

export const Wrapped = replicate(
  class extends DurableObject {
    async add(): Promise<number> {
      const count = ((await this.ctx.storage.get<number>("count")) ?? 0) + 1;
      await this.ctx.storage.put("count", count);
      return count;
    }
  },
);

export default {
  /** Adds one to the counter `/BINDING`. */
  async fetch(request, env): Promise<Response> {
    const binding = new URL(request.url).pathname.slice(1);
    const namespace = env[binding];
    if (namespace === undefined) return new Response(null, { status: 404 });
    if (["Class", "Wrapped"].includes(binding)) return Response.json(await replicas(namespace).get("a b").add());
    return new Response(await raftGroup(namespace, "one").propose("add"));
  },
} satisfies ExportedHandler<Record<string, DurableObjectNamespace<Class>>>;
