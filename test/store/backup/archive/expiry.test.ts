/** Tests the expiry of a backup that a restore is using. */

import { expect, onTestFinished, test, vi } from "vitest";
import { FakeNamespace } from "../../../group/fake-namespace.ts";
import { BackupClient } from "../backup-client.ts";
import { fakeBucket } from "../fake-bucket.ts";

test.each([{}, { "Idempotency-Key": "1" }])("a rollback with %j keeps its backup for a day", async (headers) => {
  vi.useFakeTimers({ toFake: ["Date"], now: 1_800_000_000_000 });
  onTestFinished(() => void vi.useRealTimers());
  const bucket = fakeBucket();
  const env = { RAFT_BACKUPS: bucket, RAFT_BACKUP_PLAN: { keepDays: 0.1 } };
  const client = new BackupClient(new FakeNamespace(["n1"]), env);
  client.group.timeMs = Date.now();
  const backUpAfter = async (hours: number): Promise<void> => {
    client.group.advance(hours * 3_600_000);
    vi.setSystemTime(Date.now() + hours * 3_600_000);
    expect(await client.post("/v1/backups")).not.toHaveProperty("error");
  };
  const rollBack = (): Promise<unknown> => client.post("/v1/restore?into=default&exact=true&revision=2", headers);
  await client.put("/v1/kv/a", "old");
  await backUpAfter(0);
  for (const key of ["a", "b"]) await client.put(`/v1/kv/${key}`, "new");
  await backUpAfter(24);

  const [get, { revision }] = [bucket.get.bind(bucket), client.group];
  const failing = vi.spyOn(bucket, "get").mockImplementation(async (name) => {
    if (client.group.revision > revision) throw new Error("unavailable");
    return await get(name);
  });
  expect(await rollBack()).toMatchObject({ error: { ambiguous: true } });
  failing.mockRestore();
  await bucket.put("default/restores/damaged.json", "");
  for (const hours of [3, 3]) await backUpAfter(hours);
  expect(await rollBack()).toMatchObject({ verified: true });
  expect(await client.pairs()).toEqual(["a=old"]);

  await backUpAfter(25);
  expect(await rollBack()).toMatchObject({ error: { code: "not_found" } });
});
