/** A Worker with the store, two replicated classes and a state machine, whose nodes can be stopped, for the console's tests and screenshots. */

import {
  exactlyOnce,
  raftGroup,
  replicas,
  Replicated,
  ReplicatedObject,
  type Sql,
  type StateMachine,
} from "../../../src/index.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { wrapNode, wrapReplicatedClasses, wrapWorker } from "../../../src/tools/emulator/live/index.ts";
import api, { KeyValueNode as ShippedNode } from "../../../src/worker.ts";

export { PlainObject } from "../../../src/tools/emulator/live/index.ts";

/** All objects run in one isolate, so a test can switch these for all of them. */
const switches = new Set<string>();

export class User extends Replicated {
  protected override onCreate(): void {
    this.sql.exec("CREATE TABLE notes (text TEXT)");
  }

  note(text: string): void {
    this.sql.exec("INSERT INTO notes VALUES (?)", text);
  }

  keep(): void {
    this.ctx.storage.kv.put("theme", "dark");
  }

  plan(): void {
    this.schedule(3_600_000, "note", "reminded");
    this.after({ object: "USER", name: "bank", call: "charge", args: ["12 cents"] });
    void this.ctx.storage.setAlarm(Date.now() + 3_600_000);
  }

  charge(amount: string): void {
    if (!switches.has("solvent")) throw new Error("The card is declined");
    this.note(amount);
  }

  override alarm(): void {
    this.note("rang");
  }
}

export class Cart extends Replicated {
  static override get version(): number {
    return switches.has("deployed") ? 2 : 1;
  }

  protected override onCreate(): void {
    this.sql.exec("CREATE TABLE items (sku TEXT)");
  }

  protected override onMigrate(): void {
    throw new Error("The column note is missing");
  }

  add(sku: string): void {
    this.sql.exec("INSERT INTO items VALUES (?)", sku);
  }
}

class CounterClass extends ReplicatedObject {
  protected override createStateMachine(sql: Sql): StateMachine {
    sql.exec("CREATE TABLE IF NOT EXISTS commands (size INTEGER)");
    const add = ({ command }: { readonly command: Uint8Array }): Uint8Array => {
      sql.exec("INSERT INTO commands VALUES (?)", command.length);
      return command;
    };
    return exactlyOnce(sql, { apply: (commands) => commands.map(add), query: (query) => query });
  }
}

wrapReplicatedClasses(wrapNode);
export const [KeyValueNode, Counter] = [wrapNode(ShippedNode), wrapNode(CounterClass as never)];

type Methods = Record<string, (...args: string[]) => Promise<void>>;

const worker = {
  /** `/app/BINDING/name/method/argument` calls a group, and `/app/switch/name` turns a switch on. */
  async fetch(request: Request, env: Env, ctx: ExecutionContext): Promise<Response> {
    const url = new URL(request.url);
    const [, first, binding = "", name = "", method = "", ...args] = url.pathname.split("/").map(decodeURIComponent);
    if (first !== "app") return await api.fetch(request, env, ctx);
    const options = { ctx, timeoutMs: Number(url.searchParams.get("timeoutMs") ?? 60_000) };
    const nodes = Reflect.get(env, binding) as never;
    try {
      if (binding === "switch") switches.add(name);
      else if (binding === "COUNTER") await raftGroup(nodes, name, options).propose(method);
      else await (replicas(nodes).get(name, options) as unknown as Methods)[method]?.(...args);
      return new Response(null, { status: 204 });
    } catch (error) {
      return new Response(String(error), { status: 500 });
    }
  },
};

export default wrapWorker({
  worker,
  classes: { RAFT_NODE: ShippedNode, USER: User, CART: Cart, COUNTER: CounterClass },
});
