/** Classes whose constructor has a setup, built on the exports of any release. */

import type * as library from "../../src/index.ts";

type Setup = (storage: DurableObjectStorage, object: { loaded: number }) => unknown;

/** The name of an object begins with that of its setup. */
const setups: Readonly<Record<string, Setup>> = {
  insert: ({ sql }) => sql.exec("INSERT INTO amounts VALUES (5)"),
  returning: ({ sql }) => sql.exec("INSERT INTO amounts VALUES (5) RETURNING amount").one(),
  credit: ({ kv }) => kv.put("credit", (kv.get<number>("credit") ?? 0) + 5),
  wait: async ({ sql }) => {
    await scheduler.wait(5);
    sql.exec("INSERT INTO amounts VALUES (5)");
  },
  seed: ({ sql }) => {
    if (sql.exec("SELECT 1 FROM amounts").toArray().length === 0) sql.exec("INSERT INTO amounts VALUES (5)");
    sql.exec("SELECT amount FROM amounts").one();
  },
  load: ({ sql, kv }, object) => {
    sql.exec("INSERT INTO amounts VALUES (5)");
    object.loaded = kv.get<number>("missing") ?? 0;
  },
};

export function setupsOn({ Replicated, replicas }: typeof library, statics: object): object {
  class Account extends Replicated {
    loaded = 0;
    readonly #ready: Promise<unknown>;

    constructor(ctx: DurableObjectState, env: unknown) {
      super(ctx, env);
      this.#ready = ctx.blockConcurrencyWhile(async () => {
        if (!(this instanceof Created)) ctx.storage.sql.exec("CREATE TABLE IF NOT EXISTS amounts (amount INTEGER)");
        await setups[ctx.id.name?.split(/\W/)[0] ?? ""]?.(ctx.storage, this);
      });
    }

    async total(): Promise<number> {
      await this.#ready;
      const { sum } = this.sql.exec<{ sum: number }>("SELECT total(amount) AS sum FROM amounts").one();
      return sum + (this.ctx.storage.kv.get<number>("credit") ?? 0);
    }

    clear(): void {
      this.sql.exec("DELETE FROM amounts");
    }

    fail(): void {
      this.sql.exec("INSERT INTO amounts VALUES (1)");
      throw new Error("Sold out.");
    }
  }

  class Created extends Account {
    protected override onCreate(): void {
      this.sql.exec("CREATE TABLE amounts (amount INTEGER)");
    }
  }

  for (const [name, value] of Object.entries(statics)) Object.defineProperty(Account, name, { value });

  async function fetch(request: Request, env: Record<"Account" | "Created", DurableObjectNamespace<Account>>) {
    const [, name = "", method] = new URL(request.url).pathname.split("/");
    const object = replicas(name.endsWith("-created") ? env.Created : env.Account).get(name, { timeoutMs: 50_000 });
    if (method === "status") return Response.json((await object.$admin.status()).refusal?.reason ?? null);
    return Response.json((await object[method as "total"]().catch(String)) ?? null);
  }
  return { Account, Created, worker: { fetch } };
}
