/** A Worker whose groups have a user's counter, or the store's machine in a wrapper that hides its class and its hooks. */

import type { Env, Sql, StateMachine } from "../../../src/index.ts";
import { ClusterClient, KeyValueNode, mountStore, readMembers, ReplicatedObject } from "../../../src/index.ts";
import { KeyValueMachine } from "../../../src/store/machine/machine.ts";
import { NumberMachine } from "../../harness/number-machine.ts";

function createMachine(sql: Sql, { name = "" }: DurableObjectId): StateMachine {
  if (name.startsWith("own-")) return new NumberMachine(sql);
  if (name.startsWith("subclassed/")) return new (class extends KeyValueMachine {})(sql);
  const inner = new KeyValueMachine(sql);
  return {
    tables: name.startsWith("unlisted/") ? [] : inner.tables,
    apply: (commands) => inner.apply(commands),
    query: (query, timeMs) => inner.query(query, timeMs),
  };
}

export class PlainNode extends ReplicatedObject {
  protected override createStateMachine(sql: Sql): StateMachine {
    return createMachine(sql, this.ctx.id);
  }
}

export class StoreNode extends KeyValueNode {
  protected override createStateMachine(sql: Sql): StateMachine {
    return createMachine(sql, this.ctx.id);
  }
}

const store = mountStore("/store");
const cluster = new ClusterClient();

export default {
  async fetch(request: Request, env: Env, context: ExecutionContext): Promise<Response> {
    const served = store.handle(request, env, context);
    if (served !== undefined) return await served;
    const [, route, group = ""] = new URL(request.url).pathname.split("/");
    if (route !== "add") return new Response(null, { status: 404 });
    const target = { env, group, members: readMembers(env), timeoutMs: 60_000 };
    const { position } = await cluster.propose(target, new TextEncoder().encode("1"), true);
    return new Response(position.node);
  },
};
