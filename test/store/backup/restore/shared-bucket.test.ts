/** Backups of production while a copy of its Worker, deployed under another name, uses the same bucket. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { runBackups } from "../../../../src/store/backup/archive/schedule.ts";
import { FakeNamespace } from "../../../group/fake-namespace.ts";
import { BackupClient } from "../backup-client.ts";
import { fakeBucket } from "../fake-bucket.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["Date"] }));
afterEach(() => void vi.useRealTimers());

const restore = "/v1/groups/default/restore?exact=true&into=";

function deploy(name: string, bucket: R2Bucket) {
  const settings = { RAFT_BACKUPS: bucket, RAFT_BACKUP_PLAN: { groups: ["default"] } };
  const client = new BackupClient(Object.assign(new FakeNamespace(["n1"]), { idFromName: () => name }), settings);
  const group = client.nodes.group("default");
  return {
    client,
    trigger: () => runBackups(client.nodes.env(settings)),
    /** Returns the revision and a time at which the key had this value. */
    async write(value: string) {
      vi.setSystemTime(Date.now() + 60_000);
      group.timeMs = Date.now();
      await client.put("/v1/kv/a", value);
      return { revision: group.revision, time: new Date(Date.now() + 30_000).toISOString() };
    },
  };
}

async function shareBucket() {
  const bucket = fakeBucket();
  const [production, copy] = [deploy("shop", bucket), deploy("shop-pr-7", bucket)];
  for (const one of [production, copy]) {
    await one.write(one === copy ? "test data" : "first");
    await one.trigger();
  }
  return { production, copy };
}

test.each([
  ["time", "default", true],
  ["time", "default", false],
  ["time", "inspected", true],
  ["revision", "default", true],
  ["revision", "default", false],
] as const)("production restores its own state by %s into %s (backed up since: %s)", async (by, into, isSaved) => {
  const { production } = await shareBucket();
  const good = await production.write("good");
  await production.write("mistake");
  if (isSaved) await production.trigger();
  expect(await production.client.post(`${restore}${into}&${by}=${good[by]}`)).toMatchObject({ verified: true });
  expect(await production.client.pairs(into)).toEqual(["a=good"]);
});

test("production restores each of its revisions, although the copy has had the same ones", async () => {
  const { production, copy } = await shareBucket();
  const revisions = new Map<string, number>();
  for (const value of ["one", "two", "three"]) {
    revisions.set(value, (await production.write(value)).revision);
    await production.trigger();
    await copy.write("test data");
    await copy.trigger();
  }
  for (const [value, revision] of revisions) {
    expect(await production.client.post(`${restore}${value}&revision=${revision}`)).toMatchObject({ verified: true });
    expect(await production.client.pairs(value)).toEqual([`a=${value}`]);
  }
});

test("a later deployment still refuses a time at which the earlier one has made the newest backup", async () => {
  const { production, copy } = await shareBucket();
  const { time } = await production.write("late");
  await production.trigger();
  expect(await copy.client.post(`${restore}default&time=${time}`)).toHaveProperty("error.code", "invalid_parameter");
});

test("a rollback does not raise the revisions of production to those of the copy", async () => {
  const { production, copy } = await shareBucket();
  for (let count = 0; count < 9; count += 1) await copy.write("test data");
  await copy.trigger();
  const { revision } = await production.write("mistake");
  await production.client.post(`${restore}default&revision=${revision - 1}`);
  expect(await production.client.pairs()).toEqual(["a=first"]);
  expect(production.client.nodes.group("default").revision).toBe(revision + 1);
});
