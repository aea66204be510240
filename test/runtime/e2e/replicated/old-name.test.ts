/** Tests a class that is replicated under the name of a plain class, whose objects have data. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { readDeployment } from "../../../harness/deployment.ts";
import { withCalmTiming } from "../../../../src/tools/local/calm-timing.ts";
import { startWorkers } from "../../../../src/tools/local/local-worker.ts";

const source = `import { DurableObject, env } from "cloudflare:workers";
  import { movable, Replicated, replicas, replicate } from ${JSON.stringify(join(import.meta.dirname, "../../../../src/index.ts"))};
  const add = ({ kv }) => (kv.put("sum", (kv.get("sum") ?? 0) + 1), kv.get("sum"));
  class Plain extends DurableObject {
    add() { return add(this.ctx.storage); }
    row() { this.ctx.storage.sql.exec("CREATE TABLE t (v); INSERT INTO t VALUES (1)"); }
    table() { this.ctx.storage.sql.exec("CREATE TABLE t (v)"); }
    wake() { return this.ctx.storage.setAlarm(Date.now() + 1e9); }
    alarm() {}
    fetch() { return Response.json(this.add()); }
    async traces() {
      const { sql, kv } = this.ctx.storage;
      return [...sql.exec("SELECT name FROM sqlite_schema").raw(), ...kv.list(), await this.ctx.storage.getAlarm()];
    }
  }
  class Own extends Replicated {
    constructor(ctx, env) {
      super(ctx, env);
      ctx.storage.kv.put("started", true);
      void ctx.storage.setAlarm(Date.now() + 1e9);
    }
    add() { return add(this.ctx.storage); }
    alarm() {}
    async onRequest(request, self) { return Response.json(await self.add()); }
  }
  const Base = { plain: Plain, own: Own, wrapped: replicate(Plain) }[env.KIND];
  export class Cart extends Base {
    constructor(ctx, env) {
      if (ctx.id.name === env.SILENT) throw new Error("It is overloaded.");
      super(ctx, env);
    }
  }
  export class OldCart extends movable(Plain, { to: "MOVED_CART" }) {}
  export default { async fetch(request) {
    const [name, method, isMoving] = await request.json();
    const carts = isMoving ? replicas(env.CART).movingFrom(env.OLD_CART) : replicas(env.CART);
    if (method === "move") return Response.json(await carts.move(name).catch(String));
    const stub = env.KIND === "plain" ? env.CART.getByName(name) : carts.getByName(name, { timeoutMs: 30000 });
    const result = method === "fetch" ? stub.fetch("http://cart/").then((response) => response.json()) : stub[method]();
    return Response.json((await result.catch(String)) ?? null);
  } };`;

test.each(["own", "wrapped"])("a new object starts only if its plain object has no data: %s", async (kind) => {
  const folder = mkdtempSync(join(tmpdir(), "durable-raft-old-name-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const entry = join(folder, "worker.js");
  writeFileSync(entry, source);
  /** Deploys the Worker, and makes the calls in order. */
  const deploy = async (KIND: string, SILENT: string, calls: readonly (readonly string[])[]): Promise<unknown[]> => {
    const { compatibilityDate, compatibilityFlags } = readDeployment();
    const variables = withCalmTiming({ RAFT_PROFILE: "laptop", KIND, SILENT });
    // With a second binding as the target of the move, calls without `movingFrom` still reach the nodes.
    const objects = { CART: "Cart", MOVED_CART: "Cart", OLD_CART: "OldCart" };
    const worker = { name: "app", entry, compatibilityDate, compatibilityFlags, variables, objects };
    const miniflare = await startWorkers([worker], { statePath: join(folder, "state") });
    try {
      const [url, results] = [await miniflare.unsafeGetDirectURL("app"), [] as unknown[]];
      for (const call of calls) {
        results.push(await (await fetch(url, { method: "POST", body: JSON.stringify(call) })).json());
      }
      return results;
    } finally {
      await miniflare.dispose();
    }
  };
  const each = (names: readonly string[], method = "add"): string[][] => names.map((name) => [name, method]);
  const used = ["ada", "/pricing", "team/ada", "a\ud800", "a".repeat(1100)];
  const unused = ["bo", "/about", "team/bo", "b".repeat(1100)];
  const remedy: unknown = expect.stringContaining("export movable(PlainClass, { to }) under this class's name");
  const unchecked: unknown = expect.stringContaining("could not check the plain object");

  await deploy("plain", "", [...each(used), ["row", "row"], ["alarm", "wake"], ["table", "table"]]);
  const hidden = [...each([...used, ...used, "row", "alarm"]), ...each(used, "fetch")];
  // The user has given `movable` the new name, and the replicated class the old one.
  hidden.push(
    ...["add", "fetch", "move"].flatMap((method) => ["ada", "/pricing"].map((name) => [name, method, "moving"])),
  );
  const fresh = [...each([...unused, "table"]), ["/new", "fetch"]];
  expect(await deploy(kind, "silent", [...hidden, ...fresh, ["silent", "add"]])).toEqual([
    ...hidden.map(() => remedy),
    ...fresh.map(() => 1),
    unchecked,
  ]);

  const traces = await deploy("plain", "", [...each(unused, "traces"), ...each([...used, "bo"])]);
  expect(traces).toEqual([...unused.map(() => [null]), ...used.map(() => 2), 1]);
  // "bo" has started, and its plain object has data by now.
  expect(await deploy(kind, "", each(["bo", "silent"]))).toEqual([2, 1]);
});
