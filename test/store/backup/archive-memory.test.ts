/** Tests that backups, restores and imports count in the memory of their isolate. */

import { expect, test, vi } from "vitest";
import { runBackups } from "../../../src/store/backup/archive/schedule.ts";
import { FakeNamespace } from "../../group/fake-namespace.ts";
import { patience } from "../../harness/patience.ts";
import { useBudget } from "../../harness/use-budget.ts";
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

test("a short import waits for memory, too", async () => {
  const budget = useBudget();
  const taken = budget.share("imports");
  taken.hold(budget.limitBytes, Number.POSITIVE_INFINITY);
  const dump = JSON.stringify(Array.from({ length: 200 }, (_, at) => ({ key: `k${at}`, value: "v" })));
  const waiting = new BackupClient().imported(dump, "", { "content-length": String(dump.length) });
  await vi.waitFor(() => expect(taken.isWanted).toBe(true), patience);
  taken.release();
  expect([await waiting, budget.usedBytes("imports")]).toMatchObject([{ created: 200 }, 0]);
});

test("a dump with more leases than the memory holds is refused", { timeout: 300_000 }, async () => {
  const kvs = Array.from({ length: 260_000 }, (_, at) => ({ key: btoa(`k${at}`), value: "dg==", lease: at + 1 }));
  const response = await new BackupClient().import(JSON.stringify({ kvs }), "?format=etcd&dry_run=true&lease_ttl=1h");
  expect([response.status, await response.text()]).toEqual([413, expect.stringContaining("more leases")]);
});

test.each([["x".repeat(100_000)], [{ toString: 1 }]])(
  "the error line of an export is quoted briefly (%#)",
  async (message) => {
    const client = new BackupClient();
    const [header] = (await client.export()).split("\n");
    const response = await client.import(`${header}\n${JSON.stringify({ error: { message } })}\n`);
    const text = await response.text();
    expect([response.status, text]).toEqual([400, expect.stringContaining("not completed")]);
    expect(text.length).toBeLessThan(1500);
  },
);

test("a backup of the cron trigger waits for memory, and releases it", async () => {
  const [budget, client] = [useBudget(), await backedUp()];
  await client.put("/v1/kv/large", "x".repeat(500_000));
  const taken = budget.share("imports");
  taken.hold(budget.limitBytes, Number.POSITIVE_INFINITY);
  const waiting = runBackups(client.env);
  await vi.waitFor(() => expect(taken.isWanted).toBe(true), patience);
  taken.release();
  await waiting;
  expect([budget.usedBytes("imports"), budget.usedBytes("responses")]).toEqual([0, 0]);
  expect(await client.post("/v1/restore?into=copy")).toMatchObject({ created: 2 });
});
