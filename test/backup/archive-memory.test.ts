/** Tests that backups and restores count in the memory of their isolate. */

import { expect, test, vi } from "vitest";
import { FakeNamespace } from "../cluster/fake-namespace.ts";
import { patience } from "../support/patience.ts";
import { useBudget } from "../support/use-budget.ts";
import { BackupClient } from "./backup-client.ts";
import { fakeBucket } from "./fake-bucket.ts";

async function backedUp(): Promise<BackupClient> {
  const client = new BackupClient(new FakeNamespace(), { RAFT_BACKUPS: fakeBucket() });
  await client.put("/v1/kv/a", "1");
  await client.post("/v1/backups");
  return client;
}

test.each([
  ["/v1/backups", "application/json"],
  ["/v1/restore?into=copy", "application/json"],
  ["/v1/restore?into=copy", "text/event-stream"],
])("%s as %s waits for memory, and releases it", async (path, accept) => {
  const [budget, client] = [useBudget(), await backedUp()];
  const taken = budget.share("imports");
  taken.hold(budget.limitBytes, Number.POSITIVE_INFINITY);
  const waiting = client.send("POST", path, { headers: { accept } });
  await vi.waitFor(() => expect(taken.isWanted).toBe(true), patience);
  taken.release();
  expect(await (await waiting).text()).toContain('"content"');
  expect(budget.usedBytes("imports")).toBe(0);
});

test("a restore whose changed keys exceed the memory is refused before it writes, and works in parts", async () => {
  const client = await backedUp();
  for (const prefix of ["x/", "y/"]) await client.fill(100, prefix);
  await client.post("/v1/backups");
  const budget = useBudget(25_000);
  expect(await client.post("/v1/restore?into=copy")).toMatchObject({ error: { code: "too_large" } });
  expect([await client.pairs("copy"), budget.usedBytes("imports")]).toEqual([[], 0]);
  expect(await client.post("/v1/restore?into=copy&only=x/")).toMatchObject({ created: 100, verified: true });
});
