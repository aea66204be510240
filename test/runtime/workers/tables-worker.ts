/** A Worker with the store, and two classes that run the statements which a test sends. */

import { DurableObject } from "cloudflare:workers";
import { replicas, replicate, Replicated } from "../../../src/index.ts";
import api from "../../../src/worker.ts";
import { drawDatabase } from "../../harness/drawn-tables.ts";

export { KeyValueNode } from "../../../src/index.ts";

/** Returns the rows of the last statement. One that begins with `put` stores its text. */
function runAll(storage: DurableObjectStorage, statements: readonly string[]): unknown[][] {
  let rows: unknown[][] = [];
  for (const statement of statements) {
    if (statement.startsWith("put ")) storage.kv.put("note", { text: statement.slice(4) });
    else rows = [...storage.sql.exec(statement).raw()];
  }
  return rows.map((row) =>
    row.map((value) => (Object.is(value, -0) ? "-0" : typeof value === "number" ? String(value) : value)),
  );
}

export class Shop extends Replicated {
  override onCreate(): void {
    const drawn = drawDatabase(1, 30).filter((statement) => statement.startsWith("CREATE"));
    const orders = ["CREATE TABLE orders (id INTEGER PRIMARY KEY, owner TEXT, amount)"];
    runAll(this.ctx.storage, this.ctx.id.name?.startsWith("drawn") === true ? drawn : orders);
  }

  run(statements: readonly string[]): unknown[][] {
    return runAll(this.ctx.storage, statements);
  }
}

class PlainShop extends DurableObject {
  run(statements: readonly string[]): unknown[][] {
    return runAll(this.ctx.storage, statements);
  }
}

export const WrappedShop = replicate(PlainShop);

export default {
  async fetch(
    request: Request,
    env: Record<string, DurableObjectNamespace<Shop>>,
    ctx: ExecutionContext,
  ): Promise<Response> {
    const [, first, binding = "", name = ""] = new URL(request.url).pathname.split("/");
    if (first !== "run") return await api.fetch(request, env, ctx);
    const stub = replicas(env[binding]!).get(name, { timeoutMs: 60_000 });
    if (request.method === "GET") return new Response(await stub.$admin.export());
    return await stub.run(await request.json<string[]>()).then(
      (rows) => Response.json(rows),
      (error: unknown) => new Response(String(error), { status: 500 }),
    );
  },
};
