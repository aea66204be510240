/** Tests that restores and imports notice a difference in any single part of a key. */

import { describe, expect, test } from "vitest";
import { FakeNamespace } from "../../../group/fake-namespace.ts";
import { BackupClient, type Json } from "../backup-client.ts";
import { fakeBucket } from "../fake-bucket.ts";

const plain = { value: "1", type: "text/plain", metadata: '{"n":1}', query: "" };
const variants = [
  { value: "2" },
  { value: "" },
  { type: "text/html" },
  { metadata: '{"n":2}' },
  { metadata: "" },
  { query: "?ttl=1h" },
];
const changes = variants.flatMap((variant) => [[{}, variant] as const, [variant, {}] as const]);

async function write(client: BackupClient, variant: Partial<typeof plain>): Promise<void> {
  const { value, type, metadata, query } = { ...plain, ...variant };
  await client.put(`/v1/kv/k${query}`, value, {
    "content-type": type,
    ...(metadata && { "x-raft-metadata": metadata }),
  });
}

async function read(client: BackupClient): Promise<typeof plain> {
  const response = await client.get("/v1/kv/k");
  return {
    value: await response.text(),
    type: response.headers.get("content-type") ?? "",
    metadata: response.headers.get("x-raft-metadata") ?? "",
    query: response.headers.has("x-raft-lease") ? "?ttl=1h" : "",
  };
}

describe.each(["a restore", "an import"])("%s", (way) => {
  test.each(changes)("reports and repairs a key that has changed from %j to %j", async (saved, later) => {
    const client = new BackupClient(new FakeNamespace(["n1"]), { RAFT_BACKUPS: fakeBucket() });
    await write(client, saved);
    const file = await client.export();
    const { revision } = client.group;
    await client.post("/v1/backups");
    await write(client, later);
    const restore = (ifAbsent: boolean): Promise<Json> =>
      way === "a restore"
        ? client.post(`/v1/restore?into=default&revision=${revision}&if_absent=${ifAbsent}`)
        : client.imported(file, `?if_absent=${ifAbsent}`, {}, "default");

    expect(await restore(true)).toMatchObject({ verified: false, differing: 1 });
    expect(await read(client)).toEqual({ ...plain, ...later });
    expect(await restore(false)).toMatchObject({ verified: true });
    expect(await read(client)).toEqual({ ...plain, ...saved });
  });
});
