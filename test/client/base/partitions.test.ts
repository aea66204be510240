/** Tests how the client chooses a partition. */

import { readFileSync } from "node:fs";
import { inspect } from "node:util";
import { crc32 } from "node:zlib";
import { expect, test, vi } from "vitest";
import * as client from "../../../src/client/index.ts";
import { connect } from "../../../src/client/index.ts";
import { partitionIndex } from "../../../src/client/base/partitions.ts";
import { projectPath } from "../../harness/source-tree.ts";
import { allDoors } from "../option-samples.ts";

test("the test vectors of the manual hold, for zlib too", () => {
  const page = readFileSync(`${projectPath}/docs/build/partitions.md`, "utf8");
  const rows = [...page.matchAll(/^\| `(.+)` +\| (\d+) +\| (\d+) +\| (\d+) +\|$/gm)];
  expect(rows).toHaveLength(5);
  for (const [, tenant = "", ...numbers] of rows) {
    expect([crc32(tenant), partitionIndex(tenant, 64), partitionIndex(tenant, 100)]).toEqual(numbers.map(Number));
  }
});

test.each([16, 64, 100])("numbered tenants spread evenly over %i partitions", (count) => {
  const tenants = Array.from({ length: count * 500 }, (_, at) => `tenant-${at}`);
  const shares = Map.groupBy(tenants, (tenant) => partitionIndex(tenant, count));
  expect(Math.max(...[...shares.values()].map(({ length }) => length))).toBeLessThan(600);
});

test("each form of a tenant gets the same client, which keeps the bookmark", () => {
  const raft = connect({ partitions: "64" as never, token: "secret" });
  for (const tenant of ["42", 42, 42n, Uint8Array.of(52, 50)]) {
    expect(raft.partition(tenant)).toBe(raft.allPartitions()[crc32("42") % 64]);
  }
  expect(inspect(raft, { depth: 9 })).not.toContain("secret");
});

test.each([undefined, null, {}, Number.NaN, 1.5, 2 ** 60])("%s is not a tenant", (tenant) => {
  expect(() => connect({ partitions: 4 }).partition(tenant as never)).toThrow("A tenant must be");
});

test.each([undefined, 0, 1.5, 1025])("%s is not a number of partitions", (partitions) => {
  expect(() => connect({ partitions }).partition("a")).toThrow("`partitions` must be");
});

test.each([false, true])("a client of partitions sends no call to the ordinary group (stream: %s)", async (stream) => {
  const error = { code: "forbidden", message: "No.", ambiguous: false };
  const fetch = vi.fn(async () => Response.json({ error }, { status: 403 }));
  const raft = connect({ url: "https://raft.example", fetch, group: "orders", partitions: 4, stream });
  for (const door of allDoors(client).filter(({ name }) => !/^admin\.|observe/.test(name))) {
    await expect(door.call(raft, door.required)).rejects.toThrow("call partition(tenant) first");
  }
  // An observer sends its request only when it is read.
  await expect((await raft.observe("e")).next()).rejects.toThrow("call partition(tenant) first");
  const admin = new client.RaftAdmin(raft);
  await expect(admin.createBackup()).rejects.toThrow("call partition(tenant) first");
  expect(fetch).not.toHaveBeenCalled();
  await expect(admin.putGroup("orders._p4.0")).rejects.toThrow("forbidden");
  await expect(raft.partition("a").get("a")).rejects.toThrow("forbidden");
});
