/** Tests backups in a bucket whose objects an operator has copied, renamed or uploaded again. */

import { gunzipSync, gzipSync } from "node:zlib";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { CompressedExport } from "../../../../src/store/backup/export/compressed-export.ts";
import { maxPageItems } from "../../../../src/store/model/limits.ts";
import { FakeNamespace } from "../../../group/fake-namespace.ts";
import { type Commit, loadRelease, previousRelease, variablesOf } from "../../../releases/nodes.ts";
import { BackupClient, type Json } from "../backup-client.ts";
import { FakeBucket, fakeBucket } from "../fake-bucket.ts";

const dayMs = 86_400_000;
let bucket: R2Bucket;
let client: BackupClient;

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["Date"], now: 1_800_000_000_000 });
  bucket = fakeBucket();
  client = new BackupClient(new FakeNamespace(["n1"]), { RAFT_BACKUPS: bucket, RAFT_BACKUP_PLAN: { keepDays: 3 } });
  client.group.timeMs = Date.now();
});
afterEach(() => void vi.useRealTimers());

async function backUp(value: string, afterMs = 1000): Promise<Json> {
  client.group.advance(afterMs);
  vi.setSystemTime(Date.now() + afterMs);
  await client.put("/v1/kv/a", value);
  return await client.post("/v1/backups");
}

async function names(): Promise<string[]> {
  return (await bucket.list({})).objects.map(({ key }) => key);
}

/** Returns the new names. */
async function copyObjects(part: string, rename: (name: string) => string, withMetadata = true): Promise<string[]> {
  const objects = (await bucket.list({})).objects.filter(({ key }) => key.includes(part));
  for (const { key, customMetadata = {} } of objects) {
    const bytes = new Uint8Array(await (await bucket.get(key))!.arrayBuffer());
    await bucket.put(rename(key), bytes, withMetadata ? { customMetadata } : {});
  }
  return objects.map(({ key }) => rename(key));
}

async function restored(query = ""): Promise<unknown> {
  const { error } = await client.post(`/v1/groups/default/restore?into=copy${query}`);
  return error === undefined ? (await client.pairs("copy")).join() : (error as Json)["message"];
}

test.each(["keep/$1/$2", "before-migration/$2", "$1-keep/$2", "$1/$2.bak", "$1/old/$2", "restores/$1/$2"])(
  "a copy of a backup as %s is neither used nor deleted",
  async (form) => {
    await backUp("1");
    const saved = await copyObjects("", (name) => name.replace(/(\w+Z)\/(.*)/, form));
    expect(await restored()).toBe("a=1");
    for (const value of ["2", "3", "4"]) await backUp(value, 2 * dayMs);
    expect((await backUp("5"))["id"]).toMatch(/^\d{8}T\d{6}Z$/);
    expect(await restored()).toBe("a=5");
    expect(await names()).toEqual(expect.arrayContaining(saved));
  },
);

test("an old backup under a later date does not make newer ones expire", async () => {
  const { id } = await backUp("1");
  const { revision } = await backUp("2", 2 * dayMs);
  await backUp("3");
  await client.send("POST", "/v1/compact", { body: JSON.stringify({ revision: client.group.revision }) });
  await copyObjects(`${String(id)}/keys-`, (name) => name.replace("/2027", "/2099"));
  await backUp("4", 2 * dayMs);
  expect([await restored(`&revision=${Number(revision)}`), await restored()]).toEqual(["a=2", "a=4"]);
});

/** Leaves files as 0.3.0 has written them, without metadata in the bucket or in their bytes. */
async function keepOnlyLines(): Promise<void> {
  for (const name of (await names()).filter((one) => one.endsWith(".gz"))) {
    await bucket.put(name, gzipSync(gunzipSync(await (await bucket.get(name))!.arrayBuffer())));
  }
}

test("a backup that was copied as files is the same backup, also in a bucket that takes no writes", async () => {
  await backUp("1");
  await client.put("/v1/kv/session?ttl=1h", "s");
  await backUp("2");
  const list = async (): Promise<string> => await (await client.get("/v1/backups")).text();
  const before = await list();
  await copyObjects("", (name) => name, false);
  const locked = vi.spyOn(bucket, "put").mockRejectedValue(new Error("read only"));
  expect([await list(), await restored()]).toEqual([before, "a=2,session=s"]);
  locked.mockRestore();
  expect(before).toContain((await backUp("3"))["id"]);
  const reads = vi.spyOn(bucket, "get");
  await list();
  expect(reads).not.toHaveBeenCalled();
});

test("files of 0.3.0 restore each state in a new deployment, and end no renewed lease", async () => {
  await client.post("/v1/leases?id=7&ttl=1m");
  await client.put("/v1/kv/session?lease=7", "s");
  await backUp("1");
  const { until } = await backUp("2", 50_000);
  await client.post("/v1/leases/7/keepalive");
  await backUp("3", 50_000);
  await keepOnlyLines();
  client = new BackupClient(new FakeNamespace(["n1"]), { RAFT_BACKUPS: bucket });
  expect([await restored(), await restored(`&time=${String(until)}`)]).toEqual(["a=3,session=s", "a=2,session=s"]);
});

test("files of 0.3.0 are a whole copy only with the last part", async () => {
  for (const key of "bcdefghij") await client.put(`/v1/kv/${key}`, "v".repeat(900_000));
  const { keys, content } = await backUp("1");
  await keepOnlyLines();
  const list = async (): Promise<Json> => await (await client.get("/v1/backups")).json();
  await moveAway(["keys-000002"]);
  expect(await list()).toMatchObject({ backups: [{ complete: false }] });
  await copyObjects("away/", (name) => name.replace("away/", ""));
  expect(await list()).toMatchObject({ backups: [{ complete: true, keys, content }] });
}, 30_000);

test.each(["since-", "keys-"])("a damaged %s file is reported until the next backup", async (kind) => {
  await backUp("1");
  await backUp("2", dayMs);
  await backUp("3");
  await bucket.put(
    (await names()).findLast((name) => name.includes(kind))!,
    "damaged",
  );
  expect(await restored()).toContain("is damaged");
  expect(await backUp("4")).not.toHaveProperty("error");
  expect(await restored()).toBe("a=4");
});

async function postTo(commit: Commit, path: string): Promise<Json> {
  const env = client.nodes.env({ RAFT_BACKUPS: bucket, API_TOKEN: "root" });
  const request = new Request(`http://localhost${path}`, { method: "POST", headers: { authorization: "Bearer root" } });
  const context = { waitUntil: () => undefined } as unknown as ExecutionContext;
  const { default: worker } = await loadRelease(commit);
  return await (await worker.fetch(request, variablesOf(worker, env), context)).json();
}

test("the previous release restores the files of this release", async () => {
  for (const value of "12") await backUp(value);
  expect(await postTo(previousRelease, "/v1/restore?into=copy")).toMatchObject({ verified: true });
  expect(await client.pairs("copy")).toEqual(["a=2"]);
}, 30_000);

test.each([true, false])(
  "a new backup follows one of 0.2.0 without a gap (metadata: %s)",
  async (withMetadata) => {
    await client.put("/v1/kv/a", "1");
    const { id, time } = await postTo("75fb1e0", "/v1/backups");
    const before = await copyObjects(String(id), (name) => name, withMetadata);
    await client.put("/v1/kv/a", "2");
    const { revision } = client.group;
    expect((await backUp("3"))["id"]).not.toBe(id);
    expect((await names()).filter((name) => name.includes(String(id)))).toEqual(before);
    expect([await restored(`&time=${String(time)}`), await restored(`&revision=${revision}`)]).toEqual(["a=1", "a=2"]);
  },
  30_000,
);

test("damaged settings are named by a restore, and replaced by the next backup", async () => {
  const { id } = await backUp("1");
  await bucket.put(`default/${String(id)}/settings.json`, "");
  expect(await restored()).toContain("settings.json of the backup is damaged");
  expect(await backUp("2")).not.toHaveProperty("error");
  expect(await restored()).toBe("a=2");
});

/** Backs up the group `other` with one change, and copies objects of it to the folder of `default`. */
async function copyOtherGroup(part = "other/"): Promise<string[]> {
  client.nodes.group("other").timeMs = Date.now();
  for (const value of ["1", "2"]) {
    await client.put("/v1/groups/other/kv/b", value);
    await client.post("/v1/groups/other/backups");
  }
  return await copyObjects(part, (name) => name.replace("other/", "default/"));
}

test.each(["0", "1800000000"])("a backup of another group with epoch %s is neither used nor deleted", async (epoch) => {
  await backUp("1");
  await backUp("2");
  const saved = await copyOtherGroup();
  for (const { key, customMetadata = {} } of (await bucket.list({})).objects) {
    if (saved.includes(key) && "epoch" in customMetadata) customMetadata["epoch"] = epoch;
  }
  expect(await restored()).toBe("a=2");
  for (const value of ["3", "4", "5"]) await backUp(value, 2 * dayMs);
  expect(await restored()).toBe("a=5");
  expect(await names()).toEqual(expect.arrayContaining(saved));
});

test("changes of another group do not continue a copy of the same second", async () => {
  await backUp("1");
  await copyOtherGroup("since-");
  expect(await restored()).toContain("missing from the bucket");
  expect(await backUp("2")).not.toHaveProperty("error");
  expect(await restored()).toBe("a=2");
});

test("a renamed folder is restored with a warning, and is not continued", async () => {
  const saved = await copyOtherGroup();
  expect((await client.post("/v1/restore?into=default"))["warning"]).toContain("group other");
  expect(await backUp("1")).not.toHaveProperty("error");
  expect(await restored()).toBe("a=1,b=2");
  expect(await names()).toEqual(expect.arrayContaining(saved));
});

/** Makes a copy of two parts, and one more backup for each further value. Returns the last one. */
async function backUpInParts(values: readonly string[]): Promise<Json> {
  const large = vi.spyOn(CompressedExport.prototype, "isLarge", "get").mockReturnValue(true);
  onTestFinished(() => large.mockRestore());
  await client.fill(maxPageItems);
  let backup: Json = {};
  for (const value of values) backup = await backUp(value);
  await client.delete("/v1/kv?prefix=k");
  await client.send("POST", "/v1/compact", { body: JSON.stringify({ revision: client.group.revision }) });
  return backup;
}

test("a new copy replaces one whose last part is damaged and locked", async () => {
  const fake = new FakeBucket();
  client = new BackupClient(new FakeNamespace(["n1"]), { RAFT_BACKUPS: fake.binding });
  client.group.timeMs = Date.now();
  using _ = vi.spyOn(CompressedExport.prototype, "isLarge", "get").mockReturnValue(true);
  await client.fill(maxPageItems);
  await backUp("1");
  fake.damage(fake.keys.find((key) => key.includes("keys-000002"))!);
  fake.locks = [{ prefix: "default/", ageMs: Infinity }];
  expect(await backUp("2")).toMatchObject({ complete: true });
  expect(await restored("&only=a")).toBe("a=2");
});

async function moveAway(parts: readonly string[]): Promise<void> {
  for (const part of parts) {
    const moved = await copyObjects(part, (name) => `away/${name}`);
    await bucket.delete(moved.map((name) => name.replace("away/", "")));
  }
}

test.each([
  { kind: "the newest copy", values: ["1"], away: ["keys-000002"] },
  { kind: "a copy with changes", values: ["0", "1"], away: ["keys-000002", "settings"] },
  { kind: "an older copy", values: ["1"], away: ["keys-000002", "settings"], isOlder: true },
  { kind: "the copy of a lost group", values: ["1"], away: ["keys-000002", "settings"], isLost: true },
])("$kind stays while its last part is away", async ({ values, away, isOlder, isLost }) => {
  const { until } = await backUpInParts(values);
  if (isOlder === true) await backUp("2");
  if (isLost === true) client = new BackupClient(new FakeNamespace(["n1"]), { RAFT_BACKUPS: bucket });
  await moveAway(away);
  await backUp("3");
  expect(await restored()).toBe("a=3");
  await copyObjects("away/", (name) => name.replace("away/", ""));
  expect(await restored(`&only=a&time=${String(until)}`)).toBe("a=1");
});

test.each([
  { kind: "was interrupted is deleted at once", away: ["keys-000002", "settings"], pausesMs: [1000] },
  { kind: "has lost its last part expires", away: ["keys-000002"], pausesMs: [1000, 4 * dayMs] },
])("a compacted copy that $kind", async ({ away, pausesMs }) => {
  const { id } = await backUpInParts(["1"]);
  await moveAway(away);
  for (const afterMs of pausesMs) await backUp("2", afterMs);
  expect((await names()).filter((name) => name.startsWith(`default/${String(id)}`))).toEqual([]);
});
