/** `POST /v1/restore`: which state it writes, and what it says about it. */

import { afterEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { ExportWriter } from "../../../../src/store/backup/format/export-writer.ts";
import { runBackups } from "../../../../src/store/backup/archive/schedule.ts";
import { Restore } from "../../../../src/store/backup/restore/restore.ts";
import { SystemRestore } from "../../../../src/store/backup/restore/system-restore.ts";
import { ApiError } from "../../../../src/group/base/errors.ts";
import { GroupDirectory } from "../../../../src/store/service/system/groups/directory.ts";
import { StoreClient } from "../../../../src/store/service/store.ts";
import { FakeNamespace } from "../../../group/fake-namespace.ts";
import { BackupClient, type Json } from "../backup-client.ts";
import { fakeBucket } from "../fake-bucket.ts";
import { patience } from "../../../harness/patience.ts";

test("if_absent restores the last state of deleted keys, and leaves others as they are", async () => {
  const client = new BackupClient(new FakeNamespace(), { RAFT_BACKUPS: fakeBucket() });
  const post = async (path: string): Promise<Json> => await (await client.send("POST", path)).json<Json>();
  for (const key of ["changed", "deleted", "kept"]) await client.put(`/v1/kv/${key}`, "1");
  await post("/v1/backups");
  await client.put("/v1/kv/changed", "2");
  await client.put("/v1/kv/later", "2");
  await client.delete("/v1/kv/deleted");
  await post("/v1/backups");
  await client.put("/v1/kv/kept", "3");
  for (const key of ["changed", "later"]) await client.delete(`/v1/kv/${key}`);
  const counts = await post("/v1/restore?into=default&if_absent=true");
  const values = ["changed", "deleted", "kept", "later"].map(
    async (key) => await (await client.get(`/v1/kv/${key}`)).text(),
  );
  expect((await Promise.all(values)).map((text) => (text.length > 1 ? null : text))).toEqual(["2", null, "3", "2"]);
  expect(counts).toMatchObject({ created: 2 });
});

test("a new group is listed when it is restored", async () => {
  const client = new BackupClient(new FakeNamespace(), { RAFT_BACKUPS: fakeBucket() });
  await client.put("/v1/kv/a", "1");
  await client.send("POST", "/v1/backups");
  expect((await client.send("POST", "/v1/restore?into=rehearsal")).status).toBe(200);
  await vi.waitFor(async () => {
    expect(await (await client.get("/v1/groups")).json()).toMatchObject({
      groups: [{ group: "default" }, { group: "rehearsal" }],
    });
  }, patience);
});

test.each([true, false])("a new group is listed before its restore ends, with createGroupsByUse %s", async (byUse) => {
  const env = { RAFT_BACKUPS: fakeBucket(), RAFT_ACCESS: { createGroupsByUse: byUse } };
  const client = new BackupClient(new FakeNamespace(), env);
  await client.put("/v1/kv/a", "1");
  await client.post("/v1/backups");
  await client.post("/v1/restore?into=dry&dry_run=true");
  const end = Promise.withResolvers<never>();
  const run = vi.spyOn(Restore.prototype, "run").mockReturnValue(end.promise);
  const response = client.post("/v1/restore?into=rehearsal");
  onTestFinished(async () => {
    end.reject(new ApiError("unavailable", "The restore was interrupted."));
    await response;
    run.mockRestore();
  });
  await vi.waitFor(async () => {
    expect(run).toHaveBeenCalled();
    expect(await (await client.get("/v1/groups")).json()).toMatchObject({
      groups: [{ group: "default" }, { group: "rehearsal" }],
    });
  }, patience);
});

afterEach(() => void vi.useRealTimers());

const once = { "idempotency-key": "restore-1" };

/** A group with `a/1`, `a/2` and `b/1`, and its backup. */
async function backedUp(): Promise<{ readonly client: BackupClient; readonly bucket: R2Bucket }> {
  const bucket = fakeBucket();
  const client = new BackupClient(new FakeNamespace(), { RAFT_BACKUPS: bucket });
  for (const key of ["a/1", "a/2", "b/1"]) await client.put(`/v1/kv/${key}`, "old");
  await client.post("/v1/backups");
  return { client, bucket };
}

describe("a repeated restore", () => {
  test("says that it is one, and what differs by now", async () => {
    const { client } = await backedUp();
    const first = await client.post("/v1/groups/default/restore?into=copy&exact=true", once);
    expect(first).toMatchObject({ created: 3, verified: true });
    expect(first).not.toHaveProperty("remembered");
    await client.put("/v1/groups/copy/kv/a/1", "new");
    await client.put("/v1/groups/copy/kv/c", "new");
    const again = await client.post("/v1/groups/default/restore?into=copy&exact=true", once);
    expect(again).toMatchObject({ created: 3, remembered: true, verified: false, differing: 1, extra: 1 });
    expect(await client.pairs("copy")).toEqual(["a/1=new", "a/2=old", "b/1=old", "c=new"]);
  });

  test("is refused if its target was emptied, from a bucket and from a file", async () => {
    const { client } = await backedUp();
    const text = await client.export();
    await client.post("/v1/restore?into=copy", once);
    await client.imported(text, "", once, "file");
    for (const group of ["copy", "file"]) await client.delete(`/v1/groups/${group}/kv?all=true`);
    const refusal = { error: { code: "idempotency_key_reused" } };
    expect(await client.post("/v1/restore?into=copy", once)).toMatchObject(refusal);
    expect(await (await client.import(text, "", once, "file")).json()).toMatchObject(refusal);
  });

  test("counts the keys that have expired since the first one as missing", async () => {
    const { client } = await backedUp();
    await client.put("/v1/kv/session?ttl=60s", "1");
    await client.post("/v1/backups");
    const restore = (query: string) => client.post(`/v1/restore?${query}`, once);
    const queries = ["into=whole", "into=part&only=session"];
    for (const query of queries) expect(await restore(query)).toMatchObject({ verified: true });
    for (const group of ["whole", "part"]) await client.delete(`/v1/groups/${group}/kv/session`);
    vi.useFakeTimers({ toFake: ["Date"], now: Date.now() + 120_000 });
    expect([await restore(queries[0]!), await restore(queries[1]!)]).toMatchObject([
      { verified: false, differing: 1 },
      { error: { code: "idempotency_key_reused" } },
    ]);
  });

  test("writes to each of its objects in the bucket once, however many objects it reads", async () => {
    const { client, bucket } = await backedUp();
    for (let hour = 0; hour < 5; hour += 1) {
      await client.put(`/v1/kv/${hour}`, "1");
      await client.post("/v1/backups");
    }
    vi.useFakeTimers({ toFake: ["Date"] });
    const puts = vi.spyOn(bucket, "put");
    expect(await client.post("/v1/restore?into=copy", once)).toMatchObject({ created: 8, verified: true });
    expect(puts.mock.calls.map(([key]) => key)).toEqual([
      expect.stringMatching(/^default\/restores\//),
      expect.stringMatching(/^copy\/restores\/unfinished-/),
    ]);
  });
});

describe("a restore", () => {
  test.each(["", "&only=a/"])(
    "to a revision can be undone, although the history is gone afterwards %s",
    async (only) => {
      const { client } = await backedUp();
      const { revision } = await (await client.put("/v1/kv/a/order", "paid")).json<{ revision: number }>();
      const rolledBack = await client.post(`/v1/restore?into=default&exact=true&revision=${revision - 1}${only}`);
      expect(rolledBack).toMatchObject({ verified: true, deleted: 1 });
      expect((await client.send("POST", "/v1/compact", { body: `{"revision":${revision + 1}}` })).status).toBe(200);
      await client.post(`/v1/restore?into=undone&revision=${revision}`);
      await client.post("/v1/restore?into=newest");
      const old = ["a/1=old", "a/2=old", "b/1=old"];
      expect([await client.pairs("undone"), await client.pairs("newest")]).toEqual([
        old.toSpliced(2, 0, "a/order=paid"),
        old,
      ]);
    },
  );

  test("from another group becomes the newest backup of its target", async () => {
    const { client } = await backedUp();
    await client.put("/v1/groups/live/kv/a/1", "damaged");
    client.runClock("live");
    await client.post("/v1/groups/live/backups");
    await client.post("/v1/groups/default/restore?into=live&exact=true");
    await client.post("/v1/groups/live/restore?into=check");
    expect(await client.pairs("check")).toEqual(["a/1=old", "a/2=old", "b/1=old"]);
  });

  test("to a revision that accepts the loss goes on with a warning if its target can't be backed up", async () => {
    const { client, bucket } = await backedUp();
    const { revision } = await (await client.put("/v1/kv/a/1", "new")).json<{ revision: number }>();
    vi.spyOn(bucket, "put").mockRejectedValue(new Error("read only"));
    expect(
      await client.post(`/v1/restore?into=default&exact=true&accept_loss=true&revision=${revision - 1}`),
    ).toMatchObject({
      verified: true,
      warning: expect.stringContaining("could not be backed up before") as unknown,
    });
  });

  test("rolls back one prefix or the whole group in place", async () => {
    const { client } = await backedUp();
    for (const key of ["a/1", "a/3", "b/1", "b/2"]) await client.put(`/v1/kv/${key}`, "new");
    const rollBack = "/v1/restore?into=default&only=a/&exact=true&accept_loss=true";
    expect(await client.post(`${rollBack}&dry_run=true`)).toMatchObject({ replaced: 2, deleted: 1, dry_run: true });
    expect(await client.post(rollBack)).toMatchObject({ replaced: 2, deleted: 1, verified: true });
    expect(await client.pairs()).toEqual(["a/1=old", "a/2=old", "b/1=new", "b/2=new"]);
    expect(await client.post("/v1/restore?into=default&accept_loss=true")).toMatchObject({
      verified: false,
      differing: 0,
      extra: 1,
    });
    expect(await client.post("/v1/restore?into=default&exact=true&accept_loss=true")).toMatchObject({
      deleted: 1,
      verified: true,
    });
    await client.post("/v1/restore?into=copy&only=a/&prefix=x/");
    expect(await client.pairs("copy")).toEqual(["x/1=old", "x/2=old"]);
  });

  test("tells values apart that have the same CRC-32", async () => {
    const { client } = await backedUp();
    await client.put("/v1/kv/word", "plumless");
    await client.post("/v1/backups");
    await client.post("/v1/restore?into=copy", once);
    for (const group of ["default", "copy"]) await client.put(`/v1/groups/${group}/kv/word`, "buckeroo");
    expect(await client.post("/v1/restore?into=copy", once)).toMatchObject({ verified: false, differing: 1 });
    expect(await client.post("/v1/restore?into=default&accept_loss=true")).toMatchObject({ verified: true });
    expect(await client.pairs()).toContain("word=plumless");
  });

  test("deletes a key that the source has deleted only with exact", async () => {
    const { client } = await backedUp();
    await client.delete("/v1/kv/a/1");
    await client.post("/v1/backups");
    for (const group of ["default", "copy"]) {
      await client.put(`/v1/groups/${group}/kv/a/1`, "own");
      const restore = `/v1/groups/default/restore?into=${group}&accept_loss=true`;
      expect(await client.post(`${restore}&exact=true&dry_run=true`)).toMatchObject({ deleted: 1 });
      expect(await client.post(restore)).toMatchObject({ deleted: 0, verified: false, differing: 0, extra: 1 });
      expect(await client.pairs(group)).toContain("a/1=own");
      expect(await client.post(`${restore}&exact=true`)).toMatchObject({ from: "default", deleted: 1, verified: true });
    }
  });

  test.each(["compacted", "unreachable", "of another history"])(
    "to a time takes no earlier state in place of a group that is %s",
    async (fault) => {
      vi.useFakeTimers({ toFake: ["Date"] });
      const { client: first, bucket } = await backedUp();
      vi.setSystemTime(Date.now() + 60_000);
      const client =
        fault === "of another history" ? new BackupClient(new FakeNamespace(), { RAFT_BACKUPS: bucket }) : first;
      for (const value of ["open", "paid"]) await client.put("/v1/kv/order", value);
      if (fault === "compacted") {
        await client.send("POST", "/v1/compact", { body: JSON.stringify({ revision: client.group.revision }) });
      } else if (fault === "unreachable") {
        vi.spyOn(StoreClient.prototype, "query").mockRejectedValueOnce(new ApiError("unavailable", "No leader."));
      }
      const answer = await client.post(`/v1/restore?into=default&exact=true&time=${new Date().toISOString()}`);
      expect(answer).toMatchObject({ error: { code: fault === "unreachable" ? "unavailable" : "not_found" } });
      expect(await client.pairs()).toContain("order=paid");
    },
  );

  test("from another group is a new restore, although it has the same Idempotency-Key", async () => {
    const { client } = await backedUp();
    for (const group of ["one", "two"]) {
      await client.put(`/v1/groups/${group}/kv/${group}`, "1");
      await client.post(`/v1/groups/${group}/backups`);
      const answer = await client.post(`/v1/groups/${group}/restore?into=check&exact=true`, { "idempotency-key": "1" });
      expect(answer).toHaveProperty("verified", true);
      expect(await client.pairs("check")).toEqual([`${group}=1`]);
    }
  });

  test("refuses options in a body, and an empty prefix", async () => {
    const { client } = await backedUp();
    await client.put("/v1/kv/a/1", "new");
    const rollBack = "/v1/restore?into=default&exact=true";
    for (const body of ['{"dry_run":true}', "only=b/"]) {
      expect((await client.send("POST", rollBack, { body })).status).toBe(400);
    }
    for (const path of ["/v1/restore?into=copy", "/v1/backups"]) {
      expect((await client.send("POST", path, { body: '{"reason":"x"}' })).status).toBe(400);
    }
    for (const query of ["&only=", "&only=a/&prefix="]) {
      expect(await client.post(rollBack + query)).toMatchObject({ error: { code: "invalid_parameter" } });
    }
    expect(await client.pairs()).toContain("a/1=new");
    expect((await client.send("POST", `${rollBack}&accept_loss=true`, { body: "{}" })).status).toBe(200);
  });

  test("of a file is verified only if each line belongs to a whole export", async () => {
    const { client } = await backedUp();
    const [a, b] = [await client.export("?prefix=a/"), await client.export("?prefix=b/")];
    const lines = a.split(/(?<=\n)/);
    expect(await client.imported(a + b)).toMatchObject({ keys: 3, verified: true });
    for (const text of [lines.slice(0, 2).join("") + b, b + lines.slice(2).join("")]) {
      expect(await client.imported(text, "?accept_loss=true")).toMatchObject({
        verified: false,
        losses: { length: 1 },
      });
    }
    const line = '{"key":"b/1","value":"altered"}\n';
    for (const text of [line + b, b + line]) expect(await client.imported(text)).toMatchObject({ verified: false });
  });

  test("raises the revisions of its target, whose history and watches go on", async () => {
    const { client } = await backedUp();
    await client.put("/v1/groups/copy/kv/own", "1");
    await client.post("/v1/groups/copy/backups");
    for (let at = 0; at < 9; at += 1) await client.put("/v1/kv/a/1", "later");
    client.runClock("copy");
    const byClock = Date.now() * 1000;
    await client.post("/v1/restore?into=copy");
    const revisions = (await client.entries("copy", "?prefix=a/")).map((entry) => entry["create_revision"]);
    expect(revisions.map((revision) => Number(revision) > byClock)).toEqual([true, true]);
    expect(await client.entries("copy", "?revision=2")).toMatchObject([{ key: "own" }]);
    expect(await client.post("/v1/groups/copy/backups")).toMatchObject({ keys: 1, until_keys: 4 });
    await client.imported(await client.export(), "", {}, "file");
    expect(client.nodes.group("file").revision).toBeGreaterThan(1e15);
  });

  test("takes either a time or a revision", async () => {
    const { client } = await backedUp();
    const answer = await client.post("/v1/restore?into=copy&revision=4&time=2030-01-01T00:00:00Z");
    expect(answer).toMatchObject({ error: { code: "invalid_parameter" } });
  });

  test("reads a backup of the first format, and puts no older value in place of a lost lifetime", async () => {
    const bucket = fakeBucket();
    const client = new BackupClient(new FakeNamespace(), { RAFT_BACKUPS: bucket });
    const store = async (name: string, value: string, revision: number, facts: object): Promise<void> => {
      const writer = new ExportWriter({ format: 1, group: "default", prefix: new Uint8Array(0), revision, timeMs: 0 });
      const [key, bytes] = ["plan", value].map((text) => new TextEncoder().encode(text));
      const lifetime = revision === 3 ? { leftMs: 0, lease: null } : null;
      const entry = { key: key!, value: bytes!, contentType: "", metadata: "", lifetime };
      writer.add({ createRevision: 2, modRevision: revision, version: 1 }, entry);
      const lines = new Blob([writer.take(), writer.endLine()]).stream();
      const body = await new Response(lines.pipeThrough(new CompressionStream("gzip"))).bytes();
      await bucket.put(`default/20200101T000000Z/${name}.ndjson.gz`, body, { customMetadata: { ...facts } });
    };
    await store("keys-000001", "free", 2, { revision: "2", time: "1000", keys: "1", content: "0" });
    await store("since-0000000000000002", "pro", 3, { since: "2", until: "3", time: "9000" });
    const early = await client.post("/v1/restore?into=early&time=1970-01-01T00:00:05Z");
    expect(early).toMatchObject({ revision: 2, time: "1970-01-01T00:00:01.000Z", verified: true });
    expect(await client.post("/v1/restore?into=copy")).toMatchObject({ expired: 1, verified: false });
    expect(await client.pairs("copy")).toEqual([]);
    expect(await client.post("/v1/restore?into=copy&lease_ttl=1h")).toMatchObject({ verified: true });
    expect(await client.pairs("copy")).toEqual(["plan=pro"]);
  });
});

describe("a backup", () => {
  test("stays apart from another copy of the same second", async () => {
    vi.useFakeTimers({ toFake: ["Date"] });
    const { client } = await backedUp();
    await client.put("/v1/kv/c", "1");
    await client.post("/v1/backups");
    for (const key of ["d", "e"]) await client.put(`/v1/kv/${key}`, "1");
    await client.send("POST", "/v1/compact", { body: JSON.stringify({ revision: client.group.revision }) });
    await client.post("/v1/backups");
    expect(await client.post("/v1/restore?into=copy")).toMatchObject({ created: 6, verified: true });
  });

  test("reaches the present after an interrupted copy, and is refused without one of its parts", async () => {
    const bucket = fakeBucket();
    const client = new BackupClient(new FakeNamespace(["n1"]), { RAFT_BACKUPS: bucket });
    for (const key of "abcde") await client.put(`/v1/kv/${key}`, key.repeat(1024 * 1024));
    const put = bucket.put.bind(bucket);
    vi.spyOn(bucket, "put").mockImplementationOnce(put).mockRejectedValueOnce(new Error("ended"));
    expect(await client.post("/v1/backups")).toHaveProperty("error");
    await client.put("/v1/kv/later", "1");
    const backup = await client.post("/v1/backups");
    expect(backup).toMatchObject({ keys: 5, until_keys: 6, until_revision: client.group.revision });
    await bucket.delete([`default/${String(backup["id"])}/keys-000001.ndjson.gz`]);
    expect(await client.post("/v1/restore?into=copy")).toMatchObject({ error: { code: "not_found" } });
  });

  test("is not continued with the changes of another deployment's group", async () => {
    const { bucket } = await backedUp();
    const other = new BackupClient(new FakeNamespace(), { RAFT_BACKUPS: bucket });
    other.group.tick(1000);
    for (const key of "vwxyz") await other.put(`/v1/kv/${key}`, "1");
    await other.post("/v1/backups");
    await other.post("/v1/restore?into=copy");
    expect(await other.pairs("copy")).toEqual(await other.pairs());
  });

  test("of a lost deployment stays the newest until the new one writes, and then answers for the time between", async () => {
    vi.useFakeTimers({ toFake: ["Date"] });
    const { client, bucket } = await backedUp();
    const time = new Date(Date.now() + 30_000).toISOString();
    vi.setSystemTime(Date.now() + 60_000);
    const other = new BackupClient(new FakeNamespace(), { RAFT_BACKUPS: bucket });
    const trigger = (): Promise<void> => runBackups(other.nodes.env({ RAFT_BACKUPS: bucket }));
    await trigger();
    await other.post("/v1/restore?into=newest");
    other.group.tick(60_000);
    for (const key of "vwxyz") await other.put(`/v1/kv/${key}`, "1");
    await trigger();
    expect(await other.post(`/v1/restore?into=before&time=${time}`)).toMatchObject({ verified: true });
    for (const group of ["newest", "before"]) expect(await other.pairs(group)).toEqual(await client.pairs());
  });

  test("of the system group brings back a token", async () => {
    const { client, bucket } = await backedUp();
    const body = JSON.stringify({ name: "shop", role: "admin" });
    const { id, token } = await (await client.send("POST", "/v1/tokens", { body })).json<Record<string, string>>();
    const bearer = { authorization: `Bearer ${token}` };
    await runBackups(client.nodes.env({ RAFT_BACKUPS: bucket }));
    for (const path of ["/v1/groups/_system/restore?into=copy", "/v1/restore?into=_system"]) {
      expect(await client.post(path, bearer)).toMatchObject({ error: { code: "forbidden" } });
    }
    expect(await client.post("/v1/restore?into=_system&exact=true")).toMatchObject({
      error: { code: "invalid_parameter" },
    });
    const fresh = new BackupClient(new FakeNamespace(), { RAFT_BACKUPS: bucket });
    expect(await fresh.post("/v1/groups/_system/restore?into=_system")).toMatchObject({ verified: true });
    expect(await (await fresh.get("/v1/token", bearer)).json()).toMatchObject({ id });
  });
});

test("a trigger that can't list the groups backs up those that the plan names, and fails", async () => {
  const settings = { RAFT_BACKUPS: fakeBucket(), RAFT_BACKUP_PLAN: { groups: ["tenant-*", "default"] } };
  const client = new BackupClient(new FakeNamespace(["n1"]), settings);
  await client.put("/v1/kv/a", "1");
  vi.spyOn(GroupDirectory.prototype, "page").mockRejectedValueOnce(new ApiError("no_leader", "No leader."));
  await expect(runBackups(client.nodes.env(settings))).rejects.toThrow("the list of groups: No leader.");
  expect(await client.post("/v1/restore?into=copy")).toMatchObject({ created: 1, verified: true });
});

test("without creation by use, a restore creates its target, unless it is refused or a dry run", async () => {
  const settings = { RAFT_BACKUPS: fakeBucket(), RAFT_ACCESS: { createGroupsByUse: false } };
  const client = new BackupClient(new FakeNamespace(["n1"]), settings);
  await client.put("/v1/groups/shop", "{}");
  await client.put("/v1/groups/shop/kv/a", "1");
  await client.post("/v1/groups/shop/backups");
  expect(await client.post("/v1/groups/shop/restore?into=copy&dry_run=true")).toMatchObject({ created: 1 });
  for (const refused of ["shpo/restore?into=copy", "shop/restore?into=copy&revision=999"]) {
    expect((await client.send("POST", `/v1/groups/${refused}`)).status).toBe(404);
  }
  expect(await (await client.get("/v1/groups/copy/kv/a")).text()).toContain("group_not_found");
  expect(client.nodes.calls.filter(({ group }) => group === "copy")).toEqual([]);
  expect(await client.post("/v1/groups/shop/restore?into=copy")).toMatchObject({ created: 1, verified: true });
  expect(await (await client.get("/v1/groups/copy/kv/a")).text()).toBe("1");

  const rebuilt = new BackupClient(new FakeNamespace(["n1"]), settings);
  expect(await rebuilt.post("/v1/groups/shop/restore?into=shop")).toMatchObject({ created: 1, verified: true });
  expect(await (await rebuilt.get("/v1/groups/shop/kv/a")).text()).toBe("1");
});

test("without creation by use, a trigger fails for a group that does not exist, and leaves it alone", async () => {
  const plan = { RAFT_BACKUP_PLAN: { groups: ["shpo", "shop"] }, RAFT_ACCESS: { createGroupsByUse: false } };
  const settings = { RAFT_BACKUPS: fakeBucket(), ...plan };
  const client = new BackupClient(new FakeNamespace(["n1"]), settings);
  const trigger = (): Promise<void> => runBackups(client.nodes.env(settings));
  await client.put("/v1/groups/shop", "{}");
  await expect(trigger()).rejects.toThrow(/^backups failed: shpo: there is no such group$/);
  await client.put("/v1/groups/shop/kv/a", "1");
  const find = vi.spyOn(GroupDirectory.prototype, "find").mockRejectedValue(new ApiError("no_leader", "No leader."));
  await expect(trigger()).rejects.toThrow(/^backups failed: shpo: No leader.$/);
  find.mockRestore();
  expect(client.nodes.calls.filter(({ group }) => group === "shpo")).toEqual([]);
  expect(await client.post("/v1/groups/shop/restore?into=default")).toMatchObject({ created: 1 });
});

test.each([
  ["prefix=", "invalid_parameter"],
  ["only=typo/&prefix=a/", "not_confirmed"],
  ["only=typo/&prefix=a/&dry_run=true", "not_confirmed"],
])("exact with %s deletes nothing", async (query, code) => {
  const { client } = await backedUp();
  await client.put("/v1/groups/live/kv/a/mine", "1");
  expect(await client.post(`/v1/groups/default/restore?into=live&exact=true&${query}`)).toMatchObject({
    error: { code },
  });
  expect(await client.pairs("live")).toEqual(["a/mine=1"]);
});

test.each([
  ["/v1/restore?into=live", "/v1/groups/live/restore"],
  ["/v1/restore?into=live&dry_run=true", "/v1/groups/live/restore"],
])("exact does not guess the state that %s means", async (path, advice) => {
  const { client } = await backedUp();
  await client.put("/v1/groups/live/kv/mine", "1");
  expect(await client.post(`${path}&exact=true`)).toMatchObject({
    error: { code: "invalid_parameter", message: expect.stringContaining(advice) as unknown },
  });
  expect(await client.pairs("live")).toEqual(["mine=1"]);
  expect(await client.post(path)).toMatchObject({ from: "default" });
});

test.each(["1798365600", "20261227100000", "1798365600000000"])(
  "a restore refuses the time %s, which is not in milliseconds",
  async (time) => {
    const { client } = await backedUp();
    for (const exact of [false, true]) {
      expect(await client.post(`/v1/groups/default/restore?into=live&time=${time}&exact=${exact}`)).toMatchObject({
        error: { code: "invalid_parameter", message: expect.stringContaining("RFC 3339") as unknown },
      });
    }
    expect(await client.pairs("live")).toEqual([]);
  },
);

test("exact refuses a prefix that was meant to select keys", async () => {
  const { client } = await backedUp();
  await client.put("/v1/groups/live/kv/a/1", "mine");
  await client.delete("/v1/kv/b/1");
  for (const query of ["default&prefix=a/", "default&prefix=b", "live&prefix=a/", "live&prefix=a/&dry_run=true"]) {
    expect(await client.post(`/v1/groups/default/restore?exact=true&into=${query}`)).toMatchObject({
      error: { code: "invalid_parameter", message: expect.stringContaining("use only") as unknown },
    });
  }
  expect([await client.pairs(), await client.pairs("live")]).toEqual([["a/1=old", "a/2=old"], ["a/1=mine"]]);
  for (const query of ["prefix=x/", "only=b/&prefix=a/"]) {
    expect(await client.post(`/v1/groups/default/restore?exact=true&into=live&${query}`)).toMatchObject({
      verified: true,
    });
  }
  expect(await client.pairs("live")).toEqual(["a/1=old", "x/a/1=old", "x/a/2=old", "x/b/1=old"]);
});

test("an empty backup empties a group only on request", async () => {
  const { client } = await backedUp();
  await client.post("/v1/groups/typo/backups");
  const path = "/v1/groups/typo/restore?into=default&exact=true";
  expect(await client.post(path)).toMatchObject({ error: { code: "not_confirmed" } });
  expect(await client.pairs()).toHaveLength(3);
  expect(await client.post(`${path}&allow_empty=true`)).toMatchObject({ deleted: 3, verified: true });
});

test("former takes the backup of a group that is deleted and has no successor", async () => {
  const { client } = await backedUp();
  await client.put("/v1/groups/gone/kv/a", "1");
  await client.post("/v1/groups/gone/backups");
  await client.delete("/v1/groups/gone?confirm=gone");
  for (const query of ["former=true", ""]) {
    expect(await client.post(`/v1/groups/gone/restore?into=copy&${query}`)).toMatchObject({ verified: true });
  }
  expect(await client.pairs("copy")).toEqual(["a=1"]);
  const body = JSON.stringify({ name: "next", role: "admin", groups: ["gone", "copy"] });
  const { token } = await (await client.send("POST", "/v1/tokens", { body })).json<{ token: string }>();
  const headers = { authorization: `Bearer ${token}` };
  const refused = await client.send("POST", "/v1/groups/gone/restore?into=copy", { headers });
  expect(await refused.json()).toMatchObject({ error: { code: "group_deleted" } });
});

test("a copy that has lost a part counts as incomplete, and the next backup makes a new one", async () => {
  const { client, bucket } = await backedUp();
  const [only] = (await bucket.list({ prefix: "default/", include: ["customMetadata"] })).objects.filter(({ key }) =>
    key.includes("keys-"),
  );
  // The last of two parts, without the first.
  const bytes = await (await bucket.get(only!.key))!.arrayBuffer();
  await bucket.put(only!.key.replace("000001", "000002"), bytes, { customMetadata: only!.customMetadata! });
  await bucket.delete([only!.key]);
  expect(await (await client.get("/v1/backups")).json()).toMatchObject({ backups: [{ complete: false }] });
  expect(await client.post("/v1/backups")).toMatchObject({ complete: true });
  expect(await client.post("/v1/restore?into=copy")).toMatchObject({ verified: true });
});

test("a lost object of changes is refused, until the next backup replaces it", async () => {
  const { client, bucket } = await backedUp();
  for (const value of ["1", "2", "3"]) {
    await client.put("/v1/kv/last", value);
    await client.post("/v1/backups");
  }
  const { objects } = await bucket.list({ prefix: "default/" });
  await bucket.delete(objects.flatMap(({ key }) => (key.includes("since-") ? [key] : [])).slice(0, 1));
  expect(JSON.stringify(await client.post("/v1/restore?into=copy"))).toContain("an object is missing");
  await client.put("/v1/kv/last", "4");
  await client.post("/v1/backups");
  expect(await client.post("/v1/restore?into=copy")).toMatchObject({ verified: true });
  expect(await client.pairs("copy")).toContain("last=4");
});

describe("the system group", () => {
  test("takes no keys of another group", async () => {
    const { client } = await backedUp();
    for (const dump of [await client.export(), '{"key":"a","value":"1"}']) {
      expect(await (await client.import(dump, "", {}, "_system")).text()).toContain("only its own exports");
    }
  });

  test("judges tokens and users only by the directory of their own, whole export", async () => {
    const client = new BackupClient(new FakeNamespace(["n1"]));
    const keys = "/v1/groups/_system/kv";
    const record = JSON.stringify({ role: "writer", secrets: [], groups: ["shop"] });
    await client.put(`${keys}/tokens/old`, record);
    const before = await client.export("", "_system");
    await client.delete(`${keys}/tokens/old`);
    await client.put(`${keys}/groups/present/shop`, '{"epoch":1}');
    await client.put(`${keys}/tokens/new`, record);
    await client.put(`${keys}/users/shop`, "{}");
    const [after, state] = [await client.export("", "_system"), await client.pairs("_system")];
    const unframed = (dump: string): string => dump.replaceAll(/^\{"(?:export|end)".*\n/gm, "");
    for (const [dump, cause] of [
      [before + after, "several exports"],
      [after + unframed(before), "several exports"],
      [unframed(after + before), "created again"],
      [await client.export("?prefix=tokens/", "_system"), "created again"],
      [await client.export("?prefix=users/", "_system"), "created again"],
    ] as const) {
      expect(await (await client.import(dump, "", {}, "_system")).text()).toContain(cause);
    }
    expect(await client.imported(after, "", {}, "_system")).toMatchObject({ verified: true });
    expect(await client.pairs("_system")).toEqual(state);
  });

  test("does not take a revoked token for a lost one", async () => {
    const client = new BackupClient(new FakeNamespace(), { RAFT_BACKUPS: fakeBucket() });
    await client.put("/v1/groups/_system/kv/tokens/leaked", "{}");
    await client.post("/v1/groups/_system/backups");
    const dump = await client.export("", "_system");
    await client.delete("/v1/groups/_system/kv/tokens/leaked");
    const answers = [
      await client.post("/v1/groups/_system/restore?into=_system&if_absent=true&only=tokens/"),
      await client.imported(dump, "?if_absent=true", {}, "_system"),
    ];
    for (const answer of answers) expect(answer).toMatchObject({ created: 0, revoked: 1 });
  });

  describe.each(["before", "after"])("with a change just %s the last check of a write", (when) => {
    const token = "/v1/groups/_system/kv/tokens/shop";
    const record = JSON.stringify({ role: "writer", secrets: [], groups: ["shop"] });
    afterEach(() => void vi.restoreAllMocks());

    /** Returns the answers to a request and to its repetition. */
    async function overtaken(client: BackupClient, kind: string, change: () => Promise<unknown>): Promise<Json[]> {
      const { guard } = SystemRestore.prototype;
      vi.spyOn(SystemRestore.prototype, "guard").mockImplementationOnce(async function (this: SystemRestore, ...given) {
        if (when === "before") await change();
        const guards = await guard.apply(this, given);
        if (when === "after") await change();
        return guards;
      });
      const send = async (): Promise<Json> =>
        kind === "an import"
          ? await (await client.import(dump, "?if_absent=true", {}, "_system")).json<Json>()
          : await client.post("/v1/groups/_system/restore?into=_system&if_absent=true");
      return [await send(), await send()];
    }

    let dump = "";
    async function savedSystem(bucket = fakeBucket()): Promise<BackupClient> {
      const client = new BackupClient(new FakeNamespace(["n1"]), { RAFT_BACKUPS: bucket });
      await client.put(token, record);
      await client.put("/v1/groups/_system/kv/users/shop", "{}");
      await client.post("/v1/groups/_system/backups");
      dump = await client.export("", "_system");
      return client;
    }

    test.each(["a restore", "an import"])("%s does not undo the revocation of a token", async (kind) => {
      const client = await savedSystem();
      const answers = await overtaken(client, kind, () => client.delete(token));
      expect(answers).toMatchObject([{ error: { code: "precondition_failed" } }, { created: 0, revoked: 1 }]);
      expect((await client.get(token)).status).toBe(404);
    });

    test.each(["a restore", "an import"])("%s grants nothing in a deleted group", async (kind) => {
      const bucket = fakeBucket();
      await savedSystem(bucket);
      const client = new BackupClient(new FakeNamespace(["n1"]), { RAFT_BACKUPS: bucket });
      const deleted = "/v1/groups/_system/kv/groups/deleted/shop";
      const answers = await overtaken(client, kind, () => client.put(deleted, '{"epoch":0}'));
      expect(answers).toMatchObject([{ error: { code: "precondition_failed" } }, { created: 1 }]);
      expect(await (await client.get(token)).json()).toMatchObject({ groups: [] });
      expect(await client.entries("_system", "?prefix=users/")).toEqual([]);
    });

    test("an import goes on if another group is created", async () => {
      await savedSystem();
      const client = new BackupClient(new FakeNamespace(["n1"]));
      const present = "/v1/groups/_system/kv/groups/present/other";
      const answers = await overtaken(client, "an import", () => client.put(present, "{}"));
      expect(answers).toMatchObject([{ created: 2, verified: true }, { skipped: 2 }]);
    });
  });
});

test("a rollback with the Idempotency-Key of another restore is a restore of its own", async () => {
  const client = new BackupClient(new FakeNamespace(["n1"]), { RAFT_BACKUPS: fakeBucket() });
  const used = { "idempotency-key": "restore-1" };
  for (const key of ["a/1", "b/1"]) await client.put(`/v1/kv/${key}`, "old");
  await client.post("/v1/backups");
  for (const key of ["a/1", "b/1", "b/2"]) await client.put(`/v1/kv/${key}`, "new");
  for (const only of ["a/", "b/"]) {
    expect(await client.post(`/v1/restore?into=default&exact=true&accept_loss=true&only=${only}`, used)).toMatchObject({
      verified: true,
    });
  }
  expect(await client.pairs()).toEqual(["a/1=old", "b/1=old"]);
});

test.each(["put", "get", "list"] as const)("a failure of the bucket's %s is reported as an outage", async (method) => {
  const { client, bucket } = await backedUp();
  await client.put("/v1/kv/later", "1");
  vi.spyOn(bucket, method).mockRejectedValue(new Error("internal error"));
  const answers = [await client.post("/v1/backups"), await client.post("/v1/restore?into=copy", once)];
  for (const answer of answers) expect(answer).toMatchObject({ error: { code: "unavailable" } });
});

test.each(["1798443786", "202612280743", "1798443786000000&exact=true"])(
  "time=%s is refused for its unit",
  async (time) => {
    const { client } = await backedUp();
    expect(await client.post(`/v1/restore?into=default&time=${time}`)).toMatchObject({
      error: { code: "invalid_parameter", message: expect.stringContaining("milliseconds") as unknown },
    });
  },
);

test("a key that a restore leaves with a shorter lifetime is not verified", async () => {
  const client = new BackupClient(new FakeNamespace(), { RAFT_BACKUPS: fakeBucket() });
  await client.put("/v1/kv/k?ttl=1d", "v");
  await client.post("/v1/backups");
  await client.put("/v1/kv/k?ttl=1m", "v");
  expect(await client.post("/v1/restore?into=default&if_absent=true")).toMatchObject({ verified: false, differing: 1 });
  expect(await client.post("/v1/restore?into=default")).toMatchObject({ verified: true });
});

test.each([90_000, 7_200_000])("a time that is %i ms ahead is refused", async (aheadMs) => {
  const { client } = await backedUp();
  for (const time of [Date.now() + aheadMs, new Date(Date.now() + aheadMs).toISOString()]) {
    expect(await client.post(`/v1/restore?into=default&exact=true&time=${time}`)).toMatchObject({
      error: { code: "invalid_parameter", message: expect.stringContaining("in the future") as string },
    });
  }
});
