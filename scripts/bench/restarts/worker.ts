/** Stores orders in a plain object or in a wrapped one, at `/CONTESTANT/OBJECT/COMMAND/ORDER`. */

import { DurableObject, env as bindings } from "cloudflare:workers";
import { commits } from "../../../src/tools/emulator/network/rules.ts";
import { replicas, replicate } from "../../../src/index.ts";
import { objectName } from "../../../src/node/protocol/calls.ts";

class Orders extends DurableObject {
  constructor(ctx: DurableObjectState, env: Cloudflare.Env) {
    super(ctx, env);
    ctx.storage.sql.exec("CREATE TABLE IF NOT EXISTS orders (id TEXT)");
  }

  add(id: string): void {
    this.ctx.storage.sql.exec("INSERT INTO orders VALUES (?)", id);
  }

  list(): string[] {
    return Array.from(this.ctx.storage.sql.exec<{ id: string }>("SELECT id FROM orders"), ({ id }) => id);
  }
}

export class PlainOrders extends Orders {
  /** The emulated network delays only the commits of nodes, so this object waits as long by itself. */
  async addAndConfirm(id: string, skipsKnown: boolean): Promise<void> {
    if (!skipsKnown || !this.list().includes(id)) this.add(id);
    await scheduler.wait(commits.idleMs.value);
  }

  restart(): void {
    this.ctx.abort("restart");
  }
}

export class WrappedOrders extends replicate(Orders) {
  restart(): void {
    this.ctx.abort("restart");
  }
}

interface Env {
  readonly PLAIN: DurableObjectNamespace<PlainOrders>;
  readonly WRAPPED: DurableObjectNamespace<WrappedOrders>;
}

interface Commands {
  add(id: string): Promise<void>;
  list(): Promise<string[]>;
  restart(): Promise<unknown>;
}

function plain({ PLAIN }: Env, name: string, { retries = 0, skipsKnown = false } = {}): Commands {
  const add = async (id: string, attempt = 0): Promise<void> => {
    try {
      await PLAIN.getByName(name).addAndConfirm(id, skipsKnown);
    } catch (error) {
      if (attempt === retries) throw error;
      await scheduler.wait(100 * 2 ** attempt);
      await add(id, attempt + 1);
    }
  };
  return { add, list: () => PLAIN.getByName(name).list(), restart: () => reset(PLAIN.getByName(name)) };
}

function replicated(env: Env, name: string): Commands {
  const stub = replicas(env.WRAPPED).getByName(name);
  // The imported binding is outside of the emulated network, so all nodes restart at the same time.
  const nodeOf = (id: string) => (bindings as unknown as Env).WRAPPED.getByName(objectName(name, id));
  return {
    add: (id) => stub.add(id),
    list: () => stub.list(),
    restart: () => Promise.all(["n1", "n2", "n3"].map((id) => reset(nodeOf(id)))),
  };
}

/** The call fails with its object. Any other error means that there was no restart. */
async function reset(object: { restart(): Promise<void> }): Promise<void> {
  await object.restart().catch((error: unknown) => {
    if ((error as Error).message !== "restart") throw error;
  });
}

const contestants = {
  plain,
  "plain-retries": (env, name) => plain(env, name, { retries: 3 }),
  "plain-retries-ids": (env, name) => plain(env, name, { retries: 3, skipsKnown: true }),
  replicated,
} satisfies Record<string, (env: Env, name: string) => Commands>;

export type Contestant = keyof typeof contestants;

export default {
  async fetch({ url }: Request, env: Env): Promise<Response> {
    const path = new URL(url).pathname.split("/");
    const [, contestant, object, command, id] = path as ["", Contestant, string, keyof Commands, string];
    try {
      return Response.json((await contestants[contestant](env, `${contestant}-${object}`)[command](id)) ?? null);
    } catch (error) {
      return new Response(String(error), { status: 500 });
    }
  },
};
