/** A restore or an import into a group that is in use disturbs no more than it must. */

import { afterEach, describe, expect, test, vi } from "vitest";
import { ClusterClient } from "../../../../src/group/client/cluster-client.ts";
import { decodeCommand } from "../../../../src/store/model/command-codec.ts";
import { maxKeyBytes } from "../../../../src/store/model/limits.ts";
import { FakeNamespace } from "../../../group/fake-namespace.ts";
import { BackupClient } from "../backup-client.ts";
import { fakeBucket } from "../fake-bucket.ts";

function withBucket(bucket = fakeBucket()): BackupClient {
  return new BackupClient(new FakeNamespace(["n1"]), { RAFT_BACKUPS: bucket });
}

async function leaseOf(client: BackupClient, key: string): Promise<unknown> {
  return (await client.get(`/v1/kv/${key}`)).headers.get("x-raft-lease");
}

test.each(["a restore", "a rollback", "an import"])("%s in place leaves keys on their leases", async (kind) => {
  const client = withBucket();
  await client.post("/v1/leases?id=7&ttl=1h");
  for (const key of ["same", "changed", "released"]) await client.put(`/v1/kv/${key}?lease=7`, "old");
  await client.put("/v1/kv/own?ttl=1h", "old");
  const [own, text] = [await leaseOf(client, "own"), await client.export()];
  await client.post("/v1/backups");
  await client.put("/v1/kv/changed?lease=7", "new");
  await client.delete("/v1/kv/released");
  const answer =
    kind === "an import"
      ? await client.imported(text, "", {}, "default")
      : await client.post(`/v1/restore?into=default&accept_loss=true&exact=${kind === "a rollback"}`);
  expect(answer).toMatchObject({ created: 1, replaced: 3, skipped: 0, verified: true });
  expect(await client.pairs()).toEqual(["changed=old", "own=old", "released=old", "same=old"]);
  expect(await Promise.all(["same", "changed", "own"].map((key) => leaseOf(client, key)))).toEqual(["7", "7", own]);
  // The former holder of a released lock would keep it alive without knowing.
  expect([null, "7"]).not.toContain(await leaseOf(client, "released"));
  expect(await client.entries("default", "?prefix=same")).toMatchObject([{ version: 1 }]);
});

test.each(["a rollback", "an import"])(
  "%s in place works with leased keys that are older than the history",
  async (kind) => {
    const client = withBucket();
    await client.post("/v1/leases?id=7&ttl=1h");
    for (const key of ["own?ttl=1h", "shared?lease=7", "z"]) await client.put(`/v1/kv/${key}`, "old");
    const [own, text] = [await leaseOf(client, "own"), await client.export()];
    await client.post("/v1/backups");
    await client.put("/v1/kv/z", "new");
    const body = JSON.stringify({ revision: client.group.revision });
    expect((await client.send("POST", "/v1/compact", { body })).status).toBe(200);
    const answer =
      kind === "an import"
        ? await client.imported(text, "", {}, "default")
        : await client.post("/v1/restore?into=default&exact=true&revision=4");
    expect(answer).toHaveProperty("verified", true);
    expect(await client.pairs()).toEqual(["own=old", "shared=old", "z=old"]);
    expect([await leaseOf(client, "own"), await leaseOf(client, "shared")]).toEqual([own, "7"]);
  },
);

test.each(["a rollback", "an import"])("%s in place leaves no key on a later lease with the same id", async (kind) => {
  const client = withBucket();
  await client.post("/v1/leases?id=7&ttl=1h");
  for (const key of ["changed", "same"]) await client.put(`/v1/kv/${key}?lease=7`, "old");
  const text = await client.export();
  await client.post("/v1/backups");
  await client.delete("/v1/leases/7");
  await client.post("/v1/leases?id=7&ttl=1m");
  await client.put("/v1/kv/changed?lease=7", "new");
  await client.put("/v1/kv/same?lease=7", "old");
  if (kind === "an import") await client.imported(text, "", {}, "default");
  else await client.post("/v1/restore?into=default&exact=true&accept_loss=true");
  await client.delete("/v1/leases/7");
  expect(await client.pairs()).toEqual(["changed=old", "same=old"]);
});

test.each(["keys-", "since-"])("a damaged %s object is named, and the advice leads to a new backup", async (kind) => {
  const bucket = fakeBucket();
  const client = withBucket(bucket);
  for (const value of "12") {
    await client.put("/v1/kv/a", value);
    await client.post("/v1/backups");
  }
  const { objects } = await bucket.list({ include: ["customMetadata"] });
  const { key, customMetadata = {} } = objects.find((object) => object.key.includes(kind))!;
  const bytes = new Uint8Array(await new Response((await bucket.get(key))!.body).arrayBuffer());
  await bucket.put(key, bytes.with(60, bytes[60]! ^ 1), { customMetadata });
  const { error } = await client.post("/v1/restore?into=copy");
  expect(JSON.stringify(error)).toContain(`The object ${key} of the backup is damaged. Restore an earlier state`);
  await bucket.delete([key]);
  await client.post("/v1/backups");
  expect(await client.post("/v1/restore?into=copy")).toHaveProperty("verified", true);
  expect(await client.pairs("copy")).toEqual(["a=2"]);
});

test("a rollback to a damaged backup deletes nothing, and a restore of it raises no revision", async () => {
  const bucket = fakeBucket();
  const client = withBucket(bucket);
  for (const value of "123") await client.put("/v1/kv/z", value);
  const { id } = await client.post("/v1/backups");
  await bucket.put(`default/${String(id)}/keys-000001.ndjson.gz`, "damaged", {
    customMetadata: (await bucket.list({ include: ["customMetadata"] })).objects.find(({ key }) =>
      key.includes("keys-"),
    )!.customMetadata!,
  });
  for (const group of ["default", "other"]) {
    await client.put(`/v1/groups/${group}/kv/later`, "1");
    const { revision } = client.nodes.group(group);
    expect(await client.post(`/v1/groups/default/restore?into=${group}&exact=true`)).toHaveProperty("error");
    expect(client.nodes.group(group).revision).toBe(revision);
  }
});

describe("the revisions of a group in use", () => {
  test.each(["only=a/", "prefix=x/"])("continue above the source at a restore with %s", async (query) => {
    const client = withBucket();
    for (let count = 0; count < 9; count += 1) await client.put("/v1/kv/a/1", "1");
    await client.post("/v1/backups");
    for (const group of ["filled", "emptied"]) await client.put(`/v1/groups/${group}/kv/own`, "1");
    await client.delete("/v1/groups/emptied/kv/own");
    for (const group of ["filled", "emptied"]) {
      const byClock = Date.now() * 1000;
      expect(await client.post(`/v1/restore?into=${group}&${query}`)).toMatchObject({ created: 1 });
      expect(client.nodes.group(group).revision).toBeGreaterThan(byClock);
    }
  });

  test.each(["restore", "import"])("rise only after its backup has the states before the %s", async (kind) => {
    const client = withBucket();
    for (let count = 0; count < 9; count += 1) await client.put("/v1/kv/a", "source");
    await client.post("/v1/backups");
    await client.put("/v1/groups/copy/kv/a", "old");
    await client.post("/v1/groups/copy/backups");
    await client.put("/v1/groups/copy/kv/a", "latest");
    const { revision } = client.nodes.group("copy");
    client.runClock("copy");
    await (kind === "restore" ? client.post("/v1/restore?into=copy") : client.imported(await client.export()));
    // A history that is limited in revisions ends like this.
    const body = JSON.stringify({ revision: client.nodes.group("copy").revision });
    expect((await client.send("POST", "/v1/groups/copy/compact", { body })).status).toBe(200);
    expect(await client.post(`/v1/groups/copy/restore?into=copy&revision=${revision}`)).toHaveProperty(
      "verified",
      true,
    );
    expect(await client.pairs("copy")).toEqual(["a=latest"]);
  });

  test.each([1, 600])("rise only after a whole export of %i keys", async (keys) => {
    const client = withBucket();
    await client.fill(keys);
    for (let count = 0; count < 20; count += 1) await client.put("/v1/kv/z", "1");
    const text = await client.export();
    await client.put("/v1/groups/copy/kv/own", "1");
    const altered = text.replace(/"revision":\d+/, '"revision":9000000000000000');
    for (const group of ["copy", "new"]) expect((await client.import(altered, "", {}, group)).status).toBe(400);
    expect(client.nodes.group("copy").revision).toBeLessThan(10);
    expect(client.nodes.group("new").revision).toBeLessThan(keys === 1 ? 2 : 8e15);
    const byClock = Date.now() * 1000;
    await client.imported(text);
    expect(client.nodes.group("copy").revision).toBeGreaterThanOrEqual(byClock);
    expect(client.nodes.group("copy").revision).toBeLessThan((Date.now() + 1) * 1000);
  });
});

test("a restore sends its outcome as an event, and stops when the stream is cancelled", async () => {
  const client = withBucket();
  await client.fill(600);
  await client.post("/v1/backups");
  const restore = (into: string): Promise<Response> =>
    client.send("POST", `/v1/restore?into=${into}`, { headers: { accept: "text/event-stream" } });
  await (await restore("left")).body?.cancel();
  expect(await (await restore("copy")).text()).toMatch(/event: restored\ndata: .*"verified":true/);
  expect(await client.end("", "left")).toMatchObject({ end: { keys: 0 } });
  const tooLong = await restore(`copy&prefix=${"p".repeat(maxKeyBytes)}`);
  // Released clients compare the type exactly.
  expect(tooLong.headers.get("content-type")).toBe("text/event-stream");
  expect(await tooLong.text()).toMatch(/event: failure\ndata: .*"invalid_parameter"/);
});

test("an import deletes the keys of lines that say so, and counts them", async () => {
  const bucket = fakeBucket();
  const client = withBucket(bucket);
  for (const group of ["default", "copy"]) {
    for (const key of "ab") await client.put(`/v1/groups/${group}/kv/${key}`, "1");
  }
  await client.post("/v1/backups");
  const line = '{"key":"a","deleted":true}';
  expect(await client.imported(line, "?dry_run=true")).toMatchObject({ dry_run: true });
  expect(await client.pairs("copy")).toEqual(["a=1", "b=1"]);
  expect(await client.imported(line)).toMatchObject({ deleted: 1 });
  await client.delete("/v1/kv/b");
  await client.post("/v1/backups");
  const changes = (await bucket.list({})).objects.find(({ key }) => key.includes("since-"))!;
  const bytes = await new Response((await bucket.get(changes.key))!.body).bytes();
  expect(await client.imported(bytes)).toMatchObject({ deleted: 1 });
});

test.each(["restore", "import"])(
  "the %s of a client that has left stops, and a repetition completes it",
  async (kind) => {
    const client = withBucket();
    await client.fill(600);
    await client.post("/v1/backups");
    const path = kind === "restore" ? "/v1/restore?into=copy" : "/v1/groups/copy/import";
    const sent = { headers: { "idempotency-key": "once" }, body: kind === "import" ? await client.export() : null };
    const leaving = new AbortController();
    const { proposeLines } = ClusterClient.prototype;
    const spy = vi.spyOn(ClusterClient.prototype, "proposeLines");
    spy.mockImplementation(function (this: ClusterClient, ...call) {
      // The short commands only ask what an earlier request has written.
      if (call[1].some(({ length }) => length > 1000)) leaving.abort();
      return proposeLines.apply(this, call);
    });
    expect((await client.send("POST", path, { ...sent, signal: leaving.signal })).status).toBe(503);
    spy.mockRestore();
    expect(await client.end("", "copy")).toMatchObject({ end: { keys: 500 } });
    expect(await (await client.send("POST", path, sent)).json()).toMatchObject({ created: 600, verified: true });
  },
);

describe("a raise that ends the history of a group with a backup", () => {
  afterEach(() => void vi.restoreAllMocks());

  /** `meanwhile` runs just before the raise. */
  async function prepare(
    bucket: R2Bucket,
    meanwhile?: (client: BackupClient) => Promise<unknown>,
  ): Promise<BackupClient> {
    const client = withBucket(bucket);
    for (let count = 0; count < 9; count += 1) await client.put("/v1/kv/a", "source");
    await client.post("/v1/backups");
    await client.put("/v1/groups/copy/kv/a", "old");
    await client.post("/v1/groups/copy/backups");
    await client.put("/v1/groups/copy/kv/a", "latest");
    const { propose } = ClusterClient.prototype;
    vi.spyOn(ClusterClient.prototype, "propose").mockImplementation(async function (this: ClusterClient, ...given) {
      if (decodeCommand(given[1])?.body.kind !== "raise") return await propose.apply(this, given);
      await meanwhile?.(client);
      const answer = await propose.apply(this, given);
      const body = JSON.stringify({ revision: client.nodes.group("copy").revision });
      await client.send("POST", "/v1/groups/copy/compact", { body });
      return answer;
    });
    return client;
  }

  test("loses no write that comes just before it", async () => {
    const client = await prepare(fakeBucket(), (own) => own.put("/v1/groups/copy/kv/a", "racing"));
    expect(await client.post("/v1/restore?into=copy")).toHaveProperty("verified", true);
    await client.post(`/v1/groups/copy/restore?into=copy&revision=${client.nodes.group("copy").revision - 1}`);
    expect(await client.pairs("copy")).toEqual(["a=racing"]);
  });

  test("leaves the states after an import restorable", async () => {
    const client = await prepare(fakeBucket());
    await client.imported(await client.export());
    await client.put("/v1/groups/copy/kv/a", "wanted");
    const { revision } = client.nodes.group("copy");
    await client.put("/v1/groups/copy/kv/a", "mistake");
    await client.post("/v1/groups/copy/backups");
    await client.post(`/v1/groups/copy/restore?into=copy&revision=${revision}`);
    expect(await client.pairs("copy")).toEqual(["a=wanted"]);
  });

  test.each(["restore", "import"])("waits for a repetition of the %s if the bucket fails", async (kind) => {
    const bucket = fakeBucket();
    const client = await prepare(bucket);
    const { revision } = client.nodes.group("copy");
    const headers = { "idempotency-key": "first" };
    const send = async (): Promise<unknown> =>
      await (kind === "restore"
        ? client.post("/v1/restore?into=copy", headers)
        : client.imported(await client.export(), "", headers));
    const failing = vi.spyOn(bucket, "put").mockRejectedValue(new Error("internal error"));
    expect(await send()).toMatchObject(
      kind === "restore" ? { error: { code: "unavailable", ambiguous: false } } : { revision_raised: false },
    );
    expect(await client.pairs("copy")).toEqual([kind === "restore" ? "a=latest" : "a=source"]);
    failing.mockRestore();
    expect(await send()).toHaveProperty("verified", true);
    expect(client.nodes.group("copy").revision).toBeGreaterThanOrEqual(client.group.revision);
    await client.post(`/v1/groups/copy/restore?into=copy&revision=${revision}`);
    expect(await client.pairs("copy")).toEqual(["a=latest"]);
  });
});

test("a key that one transaction has put and deleted stays deleted", async () => {
  const client = withBucket();
  await client.put("/v1/kv/kept", "old");
  await client.post("/v1/backups");
  const body =
    '{"then":[{"txn":{"then":[{"put":{"key":"a","value":"1"}}]}},{"txn":{"then":[{"delete":{"key":"a"}}]}}]}';
  expect((await client.send("POST", "/v1/txn", { body })).status).toBe(200);
  await client.post("/v1/backups");
  expect(await client.post("/v1/restore?into=default")).toMatchObject({ revision: 3, verified: true });
  expect(await client.pairs()).toEqual(["kept=old"]);
});

test("a restore that selects no key has a warning", async () => {
  const client = withBucket();
  await client.put("/v1/kv/n/1", "old");
  await client.post("/v1/backups");
  for (const mode of ["", "&dry_run=true", "&exact=true"]) {
    expect((await client.post(`/v1/restore?into=default&only=n/*${mode}`))["warning"]).toContain("not a pattern");
    expect(await client.post(`/v1/restore?into=default&only=n/${mode}`)).not.toHaveProperty("warning");
  }
});
