/** The backup plan covers every group by default, and a mistake in it is named, and stops no backup. */

import { expect, test } from "vitest";
import { runBackups } from "../../../../src/store/backup/archive/schedule.ts";
import { FakeNamespace } from "../../../group/fake-namespace.ts";
import { BackupClient } from "../backup-client.ts";
import { fakeBucket } from "../fake-bucket.ts";

test.each<[unknown, string]>([
  ["daily", "must be a table"],
  [{ groups: "shop" }, "groups"],
  [{ keepDays: 0 }, "keepDays"],
  [{ keepdays: 7 }, "keepdays"],
  [{ toString: 7 }, "toString"],
])("with %j, a backup is made and names the mistake", async (plan, name) => {
  const client = new BackupClient(new FakeNamespace(["n1"]), { RAFT_BACKUPS: fakeBucket(), RAFT_BACKUP_PLAN: plan });
  expect(await client.post("/v1/backups")).toMatchObject({
    complete: true,
    warning: expect.stringContaining(name) as string,
  });
});

test("the default plan saves every group", async () => {
  const client = new BackupClient(new FakeNamespace(["n1"]), { RAFT_BACKUPS: fakeBucket() });
  await client.send("PUT", "/v1/groups/shop");
  await client.put("/v1/groups/shop/kv/a", "1");
  await runBackups(client.env);
  expect(await client.post("/v1/groups/shop/restore?into=copy")).toMatchObject({ created: 1 });
});
