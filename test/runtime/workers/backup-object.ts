/** A replicated object of any size, and a Worker that backs it up with the lines of docs/replicate/operations.md. */

import { sha256 } from "../../../src/support/bytes/digest.ts";
import { Replicated, replicas } from "../../../src/index.ts";

export { KeyValueNode } from "../../../src/store/node.ts";

type Item = { id: number; count: number; picture: string };

/** A megabyte. */
const sliceRows = 1000;

export class LargeCart extends Replicated {
  static override readonly reads = ["slice"];

  protected override onCreate(): void {
    this.sql.exec("CREATE TABLE items (id INTEGER PRIMARY KEY, count INTEGER NOT NULL, picture TEXT NOT NULL)");
  }

  grow(): void {
    this.sql.exec(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${sliceRows})
      INSERT INTO items (count, picture) SELECT 0, hex(randomblob(500)) FROM n`);
  }

  /** Counts at both ends of the table. The two differ in an export that mixes moments. */
  count(): void {
    this.sql.exec("UPDATE items SET count = count + 1 WHERE id IN (1, (SELECT max(id) FROM items))");
  }

  damage(): void {
    this.sql.exec("UPDATE items SET picture = '' WHERE id % 1000 = 7");
    this.grow();
  }

  slice(after: number): Item[] {
    return this.sql.exec<Item>("SELECT * FROM items WHERE id > ? ORDER BY id LIMIT ?", after, sliceRows).toArray();
  }
}

interface Environment {
  readonly CART: DurableObjectNamespace<LargeCart>;
  readonly BACKUPS: R2Bucket;
}

async function run(step: string, env: Environment): Promise<unknown> {
  const { $admin } = replicas(env.CART).get("u1", { timeoutMs: 60_000 });
  if (step === "export") return await $admin.exportTo(env.BACKUPS, "carts/u1");
  if (step === "restore") return await $admin.restoreFrom(env.BACKUPS, "carts/u1");
  const cart = replicas(env.CART).get("u1", { timeoutMs: 60_000 });
  if (step === "grow" || step === "count" || step === "damage") return await cart[step]();
  if (step !== "content") return null;
  const content = { digest: "", counts: [] as number[] };
  for (let items = await cart.slice(0); items.length > 0; items = await cart.slice(items.at(-1)?.id ?? 0)) {
    content.digest = (await sha256(content.digest + items.map(({ id, picture }) => `${id} ${picture}`).join())).toHex();
    content.counts.push(...items.map(({ count }) => count).filter((count) => count > 0));
  }
  return content;
}

export default {
  async fetch({ url }: Request, env: Environment & { readonly RAFT_BACKUPS: R2Bucket }): Promise<Response> {
    return await run(new URL(url).pathname.slice(1), { ...env, BACKUPS: env.RAFT_BACKUPS }).then(
      (result) => Response.json(result ?? null),
      (error: unknown) => new Response(String(error), { status: 500 }),
    );
  },
};
