/** An application with every face of the product, built on the exports of any release. */

import type * as library from "../../src/index.ts";
import type * as store from "../../src/worker.ts";

export function applicationOn({ Replicated, replicas }: typeof library, app: (typeof store)["default"]): object {
  class Ledger extends Replicated {
    protected override onCreate(): void {
      this.sql.exec("CREATE TABLE lines (text TEXT)");
    }

    async add(text: string): Promise<unknown> {
      this.sql.exec("INSERT INTO lines VALUES (?)", text);
      await this.ctx.storage.put(text, true);
      this.schedule(86_400_000, "add", "tomorrow");
      return [...this.sql.exec("SELECT text FROM lines").raw()].flat();
    }
  }

  const fetch: ExportedHandlerFetchHandler<library.Env & { LEDGERS: DurableObjectNamespace<Ledger> }> = async (
    request,
    env,
    ctx,
  ) => {
    const [, face, name = ""] = new URL(request.url).pathname.split("/");
    const own = ctx.exports as unknown as { Raft: Service<library.Raft>; KvNamespace: KVNamespace };
    const ledgers = replicas(env.LEDGERS);
    switch (face) {
      case "binding":
        return Response.json(await own.Raft.put(`binding/${name}`, name, { ttlMs: 3_600_000 }));
      case "namespace":
        await own.KvNamespace.put(`namespace/${name}`, name, { metadata: { name } });
        return Response.json(null);
      case "replicated":
        return Response.json(await ledgers.get("main").add(name));
      case "export":
        return new Response(await ledgers.get("main").$admin.export());
      case "restore":
        await ledgers.get("copy").$admin.restore(await request.bytes());
        return Response.json(await ledgers.get("copy").add(name));
      case undefined:
      default:
        return await app.fetch(request, env, ctx);
    }
  };
  return { Ledger, worker: { fetch } };
}
