/** Values between the 1 MiB of the other interfaces and the 1.5 MiB that etcd takes. */

import { expect, test } from "vitest";
import { maxStoredValueBytes } from "../../../src/store/model/limits.ts";
import { BackupClient } from "../backup/backup-client.ts";
import { fakeBucket } from "../backup/fake-bucket.ts";
import { FakeNamespace } from "../../group/fake-namespace.ts";
import { base64, EtcdApp } from "./etcd-app.ts";

/** As JSON, each of its bytes has six characters. */
const largest = "\u0001".repeat(maxStoredValueBytes);

async function written(): Promise<{ app: EtcdApp; client: BackupClient }> {
  const nodes = new FakeNamespace(["n1"]);
  const [app, client] = [new EtcdApp({}, nodes), new BackupClient(nodes, { RAFT_BACKUPS: fakeBucket() })];
  expect((await app.put("a", largest)).status).toBe(200);
  return { app, client };
}

async function hasLargest(client: BackupClient, group: string): Promise<boolean> {
  return (await (await client.get(`/v1/groups/${group}/kv/a`)).text()) === largest;
}

test("pass watches, while the HTTP API keeps its limit", async () => {
  const { app } = await written();
  const watch = await app.stream("watch", { create_request: { key: base64("a"), start_revision: 2 } });
  await watch.next();
  expect(JSON.stringify(await watch.next()).includes(base64(largest))).toBe(true);
  await watch.cancel();
  expect((await app.send("PUT", "/v1/kv/a", { body: largest })).status).toBe(413);
});

test("pass an export and an import", async () => {
  const { client } = await written();
  expect(await client.imported(await client.export())).toMatchObject({ created: 1, verified: true });
  expect(await hasLargest(client, "copy")).toBe(true);
});

test("pass a backup and a restore", async () => {
  const { client } = await written();
  await client.post("/v1/backups");
  expect(await client.post("/v1/restore?into=restored")).toMatchObject({ verified: true });
  expect(await hasLargest(client, "restored")).toBe(true);
});
