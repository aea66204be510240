/** A key keeps its lifetime and its metadata in an export and in a revert. */

import { expect, test } from "vitest";
import { ClusterClient } from "../../../src/group/client/cluster-client.ts";
import { StoreClient } from "../../../src/store/service/store.ts";
import { putOperation, single } from "../../../src/store/model/operations.ts";
import { exactRules } from "../../../src/store/model/rules.ts";
import { FakeNamespace } from "../../group/fake-namespace.ts";
import { BackupClient } from "./backup-client.ts";
import { fakeBucket } from "./fake-bucket.ts";

test("an export of a past revision has a key that was renewed since", async () => {
  const client = new BackupClient();
  for (const value of "12") await client.put("/v1/kv/k?ttl=1h", value);
  const text = await client.export("?revision=2");
  expect(await client.imported(text)).toMatchObject({ created: 1, verified: true });
  expect(await client.entries("copy")).toMatchObject([{ value: "1", ttl_ms: 3_600_000 }]);
});

test("a lifetime that earlier rules did not keep is unknown, and its import needs lease_ttl", async () => {
  const client = new BackupClient();
  client.group.rules = exactRules - 1;
  for (const value of "12") await client.put("/v1/kv/k?ttl=1h", value);
  const text = await client.export("?revision=2");
  await expect(client.imported(text)).rejects.toThrow("lease_ttl=1h");
  expect(await client.imported(text, "?lease_ttl=1h")).toMatchObject({ created: 1, verified: true });
});

test.each([
  ["beyond ASCII", JSON.stringify({ name: "\u65e5".repeat(200) })],
  ["that grows when it is written anew", `[${Array.from({ length: 200 }, () => "1e20").join()}]`],
])("metadata %s survives an export", async (_, metadata) => {
  const client = new BackupClient();
  const put = putOperation({ key: Uint8Array.of(107), value: Uint8Array.of(49), metadata });
  await new StoreClient(new ClusterClient(), client.nodes.target()).txn(single(put));
  expect(await client.imported(await client.export())).toMatchObject({ created: 1, verified: true });
  const header = (await client.get("/v1/groups/copy/kv/k")).headers.get("x-raft-metadata");
  expect(JSON.parse(header ?? "")).toEqual(JSON.parse(metadata));
});

const unusualMetadata = ["1e400", '{"a": 1e400}', "1.10", "-0", "[0.12345678901234567890123]", '{"a":1,"a":2}'];

test.each(unusualMetadata)("the metadata %s keeps its text in an export and in a backup", async (metadata) => {
  const client = new BackupClient(new FakeNamespace(["n1"]), { RAFT_BACKUPS: fakeBucket() });
  for (const key of ["copied", "recorded"]) {
    await client.put(`/v1/kv/${key}`, "1", { "x-raft-metadata": metadata });
    await client.post("/v1/backups");
  }
  expect(await client.imported(await client.export())).toMatchObject({ created: 2, verified: true });
  await client.put("/v1/kv/copied", "1", { "x-raft-metadata": JSON.stringify(JSON.parse(metadata)) });
  for (const group of ["restored", "default"]) {
    expect(await client.post(`/v1/restore?into=${group}&revision=3`)).toMatchObject({ verified: true });
  }
  for (const path of ["copy/kv/copied", "restored/kv/copied", "restored/kv/recorded", "default/kv/copied"]) {
    expect((await client.get(`/v1/groups/${path}`)).headers.get("x-raft-metadata")).toBe(metadata);
  }
});

test("a line whose metadata differs from its text is refused", async () => {
  const response = await new BackupClient().import('{"key":"a","value":"","metadata":2,"metadata_text":"1.0"}');
  expect(await response.text()).toContain("metadata_text must have the value of metadata");
});

test("a revert gives a key the lifetime that it had", async () => {
  const client = new BackupClient();
  await client.post("/v1/leases?id=7&ttl=10m");
  for (const query of ["", "?ttl=1h", "?lease=7"]) await client.put(`/v1/kv/k${query}`, "1");
  await client.delete("/v1/kv/k");
  const lifetimeAt = async (revision: number): Promise<unknown[]> => {
    await client.post(`/v1/kv/k?revert=${revision}`);
    return (await client.entries()).flatMap((entry) => [entry["ttl_ms"], entry["lease"]]);
  };
  expect(await lifetimeAt(3)).toEqual([3_600_000, undefined]);
  expect(await lifetimeAt(2)).toEqual([undefined, undefined]);
  expect(await lifetimeAt(4)).toEqual([600_000, "7"]);
  await client.delete("/v1/leases/7");
  expect(await lifetimeAt(4)).toEqual([600_000, undefined]);
});
