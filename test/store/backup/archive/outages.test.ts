/** The cluster time stops in an outage, while the times of a backup are those of the wall clock. */

import { afterEach, assert, beforeEach, describe, expect, test, vi } from "vitest";
import { CompressedExport } from "../../../../src/store/backup/export/compressed-export.ts";
import { FakeNamespace } from "../../../group/fake-namespace.ts";
import { BackupClient, type Json } from "../backup-client.ts";
import { fakeBucket } from "../fake-bucket.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["Date"], now: 1_800_000_000_000 }));
afterEach(() => void vi.useRealTimers());

const hourMs = 3_600_000;

class Group extends BackupClient {
  constructor(bucket = fakeBucket()) {
    super(new FakeNamespace(["n1"]), { RAFT_BACKUPS: bucket });
    this.group.timeMs = Date.now();
  }

  async wait(durationMs: number): Promise<void> {
    this.group.advance(durationMs);
    vi.setSystemTime(Date.now() + durationMs);
    // Fake nodes know the time of their last command.
    await this.delete("/v1/kv/none");
  }

  stopFor(durationMs: number): void {
    vi.setSystemTime(Date.now() + durationMs);
  }

  backUp(): Promise<Json> {
    return this.post("/v1/backups");
  }

  async restoredMs(query: string): Promise<unknown> {
    assert.deepInclude(await this.post(`/v1/restore?into=copy&only=session&${query}`), { verified: true });
    return (await this.entries("copy"))[0]?.["ttl_ms"];
  }
}

const records: Readonly<Record<string, (group: Group) => Promise<unknown>>> = {
  "the copy": (group) => group.put("/v1/kv/session?ttl=1m", "1"),
  "a change": async (group) => {
    await group.backUp();
    await group.put("/v1/kv/session?ttl=1m", "1");
  },
  "a renewal": async (group) => {
    await group.post("/v1/leases?id=7&ttl=1m");
    await group.put("/v1/kv/session?lease=7", "1");
    await group.backUp();
    await group.wait(30_000);
    await group.post("/v1/leases/7/keepalive");
  },
};

test.each(Object.entries(records).flatMap((record) => [[...record, true] as const, [...record, false] as const]))(
  "an outage does not shorten a lifetime that is stored with %s (%#)",
  async (_, record, isWritten) => {
    const group = new Group();
    await record(group);
    await group.wait(1000);
    await group.backUp();
    group.stopFor(50_000);
    await group.wait(9000);
    if (isWritten) await group.put("/v1/kv/other", "1");
    expect(await group.restoredMs(`time=${new Date().toISOString()}`)).toBe(50_000);
  },
);

test("nor does an outage between a revision and its backup", async () => {
  const group = new Group();
  await group.put("/v1/kv/session?ttl=1m", "1");
  await group.backUp();
  await group.wait(10_000);
  const { revision } = await (await group.put("/v1/kv/other", "1")).json<Json>();
  group.stopFor(40_000);
  await group.wait(1000);
  expect(await group.restoredMs(`revision=${String(revision)}`)).toBe(50_000);
});

test("a state that may lack a change before the time says so, and rolls nothing back", async () => {
  const group = new Group();
  await group.put("/v1/kv/a", "old");
  await group.backUp();
  await group.wait(1000);
  const writtenAt = new Date().toISOString();
  await group.put("/v1/kv/a", "new");
  await group.wait(60_000);
  const time = new Date().toISOString();
  group.stopFor(hourMs);
  await group.wait(1000);
  await group.backUp();
  expect(await group.post(`/v1/restore?into=copy&time=${time}`)).toMatchObject({ time: writtenAt });
  const rollback = await group.post(`/v1/restore?into=default&exact=true&time=${time}`);
  expect([rollback, await group.pairs()]).toMatchObject([{ error: { code: "not_found" } }, ["a=new"]]);
});

describe("a backup that has stored only a part of the changes", () => {
  /** The stored part ends at `storedAt`. The key `order` is written a minute later, and `time` is a minute after that. */
  async function interrupted(): Promise<{ group: Group; storedAt: string; time: string; revision: unknown }> {
    const bucket = fakeBucket();
    const group = new Group(bucket);
    await group.put("/v1/kv/first", "1");
    await group.backUp();
    await group.wait(1000);
    const storedAt = new Date().toISOString();
    // It fills a message of the watch, and an object ends only between two of them.
    await group.put("/v1/kv/file", "x".repeat(1_000_000));
    await group.wait(60_000);
    const { revision } = await (await group.put("/v1/kv/order", "paid")).json<Json>();
    await group.wait(60_000);
    const time = new Date().toISOString();
    await group.wait(1000);
    const large = vi.spyOn(CompressedExport.prototype, "isLarge", "get").mockReturnValue(true);
    const put = bucket.put.bind(bucket);
    const spy = vi.spyOn(bucket, "put").mockImplementationOnce(put).mockRejectedValue(new Error("gone"));
    expect(await group.backUp()).toMatchObject({ error: { code: "unavailable" } });
    spy.mockRestore();
    large.mockRestore();
    return { group, storedAt, time, revision };
  }

  async function rollBack(group: Group, time: string): Promise<unknown> {
    const answer = await group.post(`/v1/restore?into=default&exact=true&time=${time}`);
    return { ...answer, hasOrder: (await group.get("/v1/kv/order")).ok };
  }

  const refused = { error: { code: "not_found" }, hasOrder: true };

  test("ends at its last change, and a restore of a later time completes it", async () => {
    const { group, storedAt, time, revision } = await interrupted();
    expect(await (await group.get("/v1/backups")).json()).toMatchObject({ backups: [{ until: storedAt }] });
    expect(await rollBack(group, time)).toMatchObject({ time, revision, verified: true, hasOrder: true });
  });

  test("has no later state after the rest is compacted", async () => {
    const { group, time, revision } = await interrupted();
    await group.send("POST", "/v1/compact", { body: JSON.stringify({ revision }) });
    expect(await rollBack(group, time)).toMatchObject(refused);
    await group.backUp();
    expect(await rollBack(group, time)).toMatchObject(refused);
  });

  test("does not hide that an outage has made the times of the rest unsure", async () => {
    const { group, time } = await interrupted();
    group.stopFor(hourMs);
    await group.wait(1000);
    await group.backUp();
    expect(await rollBack(group, time)).toMatchObject(refused);
  });
});
