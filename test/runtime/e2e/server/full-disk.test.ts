/** A cluster whose databases are full long before their configured limit, as on a smaller plan. */

import { afterAll, beforeAll, expect, test } from "vitest";
import { type SmallCluster, startSmallCluster } from "../../../harness/small-disks.ts";
import { patience } from "../patience.ts";

let cluster: SmallCluster;

beforeAll(async () => {
  cluster = await startSmallCluster({ pages: 500 });
});

afterAll(async () => {
  await cluster.stop();
});

async function status(method: string, key: string, body: string | null = null): Promise<number> {
  const response = await fetch(new URL(`/v1/kv/${key}`, cluster.url), { method, body });
  await response.arrayBuffer();
  return response.status;
}

test("each node fails once, then the store is full like one with a limit, and takes writes again after deletions", async () => {
  const value = "x".repeat(20_000);
  const written: string[] = [];
  let last = 0;
  for (let at = 0; last !== 507 && at < 300; at += 1) {
    last = await status("PUT", `k${at}`, value);
    if (last === 201) written.push(`k${at}`);
  }
  expect(last).toBe(507);
  expect(cluster.aborts.every((reason) => reason.includes("SQLITE_FULL"))).toBe(true);
  const failures = cluster.aborts.length;
  for (const key of written) expect(await status("GET", key)).toBe(200);
  for (const key of written.slice(1)) expect(await status("DELETE", key)).toBe(200);
  await expect.poll(() => status("PUT", "again", value), { ...patience, interval: 100 }).toBe(201);
  expect(cluster.aborts.length).toBeLessThanOrEqual(failures + 1);
});
