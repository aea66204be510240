/** A Worker with the store, an object with values that JSON can't hold, and a bucket in which a test can stop a restore. */

import { replicas, Replicated } from "../../../src/index.ts";
import api from "../../../src/worker.ts";

export { KeyValueNode } from "../../../src/index.ts";

export class Samples extends Replicated {
  fill(): void {
    const { kv, sql } = this.ctx.storage;
    if (kv.get("wide") !== undefined) return;
    const values = [9007199254740993n, "9007199254740993", NaN, "NaN", Uint8Array.of(0, 255), "00ff", new Date(0)];
    for (const [at, value] of values.entries()) kv.put(`v${at}`, value);
    kv.put("wide", `${"long ".repeat(20_000)}end`);
    sql.exec("CREATE TABLE notes (id INTEGER PRIMARY KEY, name TEXT, amount, prefix TEXT)");
    for (const name of ["a\nb", "a\\u{a}b", `${"x".repeat(3000)}end`]) {
      sql.exec("INSERT INTO notes VALUES (NULL, ?, 1234567890, 'customers/europe/')", name);
    }
    sql.exec(`CREATE TABLE ${"long_name_".repeat(20)} (identifier)`);
  }
}

type Env = { readonly RAFT_BACKUPS: R2Bucket; readonly SAMPLES: DurableObjectNamespace<Samples> };

/** While it is set, a restore writes the copy of a backup, and then waits for the changes that have followed it. */
let isHolding = false;

/** A restore reads those changes before its first write too. So a read waits only once the target has its record. */
function gatedBucket(bucket: R2Bucket, hasBegun: () => Promise<boolean>): R2Bucket {
  const get = async (key: string): Promise<unknown> => {
    const mayWait = key.includes("/since-") && (await hasBegun());
    // oxlint-disable-next-line no-unmodified-loop-condition -- another request changes it
    while (mayWait && isHolding) await scheduler.wait(20);
    return await bucket.get(key);
  };
  return new Proxy(bucket, {
    get: (_, name: keyof R2Bucket) => (name === "get" ? get : (bucket[name] as () => unknown).bind(bucket)),
  });
}

export default {
  async fetch(request: Request, env: Env, ctx: ExecutionContext): Promise<Response> {
    const { pathname, searchParams, origin } = new URL(request.url);
    if (pathname === "/samples") await replicas(env.SAMPLES).get("one", { timeoutMs: 60_000 }).fill();
    else if (pathname === "/hold") isHolding = searchParams.has("on");
    else if (!isHolding || !searchParams.has("into") || searchParams.has("dry_run")) {
      return await api.fetch(request, env, ctx);
    } else {
      const status = new Request(`${origin}/v1/groups/${searchParams.get("into")}/cluster`);
      const hasBegun = async () => (await (await api.fetch(status, env, ctx)).text()).includes("restore_unfinished");
      return await api.fetch(request, { ...env, RAFT_BACKUPS: gatedBucket(env.RAFT_BACKUPS, hasBegun) }, ctx);
    }
    return new Response();
  },
};
