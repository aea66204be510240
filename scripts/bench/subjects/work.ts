/** Times the calls that list and steer pending effects in local workerd. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { connect, RaftAdmin } from "../../../src/client/index.ts";
import { startCluster } from "../../../src/tools/local/testing.ts";
import { cleanUpAtExit, newFolder } from "../../../test/harness/scratch.ts";

cleanUpAtExit();
const seen = { requests: 0 };
await using provider = createServer((_, response) => {
  seen.requests += 1;
  response.writeHead(503, { "retry-after": "3000" }).end();
}).listen(Number(process.env["PORT"] ?? 0), "127.0.0.1");
await once(provider, "listening");
const host = `localhost:${(provider.address() as AddressInfo).port}`;
const config = join(newFolder(), "wrangler.json");
const project = {
  name: "shop",
  main: join(import.meta.dirname, "../../../scripts/bench/paying-shop.ts"),
  compatibility_date: "2027-01-08",
  durable_objects: { bindings: [{ name: "SHOP", class_name: "Shop" }] },
  migrations: [{ tag: "v1", new_sqlite_classes: ["Shop"] }],
  vars: { RAFT_OPEN: "loopback", RAFT_EFFECT_HOSTS: [host], PROVIDER: `http://${host}/` },
};
await writeFile(config, JSON.stringify(project));
await using cluster = await startCluster({ config, onLog: () => undefined });

for (const [count, hasLanes] of [
  [10, true],
  [10_000, false],
  [10_000, true],
] as const) {
  const [name, target] = [`shop-${count}-${hasLanes}`, `fetch http://${host}`];
  const admin = new RaftAdmin(connect({ url: `${cluster.url}/raft`, group: `SHOP/${name}`, timeoutMs: 120_000 }));
  const failing = hasLanes ? count : 1;
  const allFailed = async (): Promise<void> => {
    for (let left = failing; left > 0; await setTimeout(500)) left = failing - seen.requests;
    seen.requests = 0;
    await setTimeout(1000);
  };
  const time = async <Result>(what: string, work: () => Promise<Result>): Promise<Result> => {
    const startMs = performance.now();
    const result = await work();
    const tookMs = (performance.now() - startMs).toFixed(0);
    console.log(`${what}, ${count} effects in ${failing} lanes: ${tookMs} ms, in term ${(await admin.status()).term}`);
    return result;
  };
  const response = await cluster.fetch("/", { method: "POST", body: JSON.stringify({ name, count, hasLanes }) });
  assert(response.ok, await response.text());
  await time("the first attempts", allFailed);
  const { items } = await time("a page", () => admin.listWork());
  await time("a page of failing ones", () => admin.listWork({ failing: true }));
  await time("all pages", async () => {
    let [listed, after]: [number, string | null | undefined] = [0, undefined];
    while (after !== null) {
      const page = await admin.listWork({ after, limit: 1000 });
      [listed, after] = [listed + page.items.length, page.next];
    }
    assert.equal(listed, count);
  });
  await time("retry one", () => admin.retryWork({ id: items[0]?.id }));
  await setTimeout(1000);
  seen.requests = 0;
  assert.equal((await time("retry a target", () => admin.retryWork({ target }))).count, failing);
  await time("the second attempts", allFailed);
  await time("cancel one", () => admin.cancelWork({ id: items.at(-1)?.id }));
  const cancelled = await time("cancel a target", () => admin.cancelWork({ target, pending: true }));
  assert.equal(cancelled.count, count - 1);
  await setTimeout(1000);
  seen.requests = 0;
}
