/** A backup records the renewals of leases, although they have no revision. */

import { foundIn } from "../../../../src/store/service/answers.ts";
import { afterEach, assert, beforeEach, expect, test, vi } from "vitest";
import { askLeader } from "../../../../src/store/backup/archive/present.ts";
import { runBackups } from "../../../../src/store/backup/archive/schedule.ts";
import { ClusterClient } from "../../../../src/group/client/cluster-client.ts";
import { FakeNamespace } from "../../../group/fake-namespace.ts";
import { BackupClient } from "../backup-client.ts";
import { fakeBucket } from "../fake-bucket.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["Date"], now: 1_800_000_000_000 }));
afterEach(() => void vi.useRealTimers());

/** A group with a lease of a minute, whose copy is made when a tenth of that is left. */
class Renewed {
  readonly bucket = fakeBucket();
  readonly settings = { RAFT_BACKUPS: this.bucket, RAFT_BACKUP_PLAN: { groups: ["default"] } };
  readonly client = new BackupClient(new FakeNamespace(["n1"]), this.settings);
  private lease = "";
  private restores = 0;

  async begin(query: string): Promise<this> {
    await this.client.post("/v1/leases?id=7&ttl=1m");
    await this.client.put(`/v1/kv/session?${query}`, "1");
    this.lease = (await this.client.get("/v1/kv/session")).headers.get("x-raft-lease")!;
    await this.wait(54_000);
    await this.trigger();
    await this.wait(1000);
    return this;
  }

  async wait(durationMs: number): Promise<void> {
    this.client.group.advance(durationMs);
    vi.setSystemTime(Date.now() + durationMs);
    // Fake nodes know the time of their last command.
    await this.client.delete("/v1/kv/none");
  }

  async renewAndWait(durationMs: number): Promise<void> {
    await this.client.post(`/v1/leases/${this.lease}/keepalive`);
    await this.wait(durationMs);
  }

  trigger(): Promise<void> {
    return runBackups(this.client.nodes.env(this.settings));
  }

  async objects(): Promise<string[]> {
    return (await this.bucket.list({ prefix: "default/" })).objects.map(({ key }) => key);
  }

  async restoredMs(query = ""): Promise<unknown> {
    const into = `copy-${(this.restores += 1)}`;
    assert.deepInclude(await this.client.post(`/v1/restore?into=${into}${query}`), { verified: true });
    return (await this.client.entries(into))[0]?.["ttl_ms"];
  }
}

test.each(["lease=7", "ttl=1m"])("a trigger records a renewal without any write, once: %s", async (query) => {
  const group = await new Renewed().begin(query);
  await group.renewAndWait(4000);
  await group.trigger();
  expect(await group.restoredMs()).toBe(56_000);
  const objects = await group.objects();
  await group.wait(1000);
  await group.trigger();
  expect(await group.objects()).toEqual(objects);
});

test.each(["no change", "a deletion", "a new lease"])(
  "a time after the backup has its renewal: %s follows",
  async (kind) => {
    const group = await new Renewed().begin("ttl=1m");
    await group.renewAndWait(4000);
    const time = new Date().toISOString();
    await group.wait(1000);
    if (kind === "a deletion") await group.client.delete("/v1/kv/session");
    if (kind === "a new lease") await group.client.put("/v1/kv/session?ttl=1m", "2");
    expect(await group.restoredMs(`&time=${time}`)).toBe(56_000);
  },
);

test("after the loss of renewals a key gets its full time to live, and the next trigger makes a new copy", async () => {
  const group = await new Renewed().begin("lease=7");
  for (let count = 0; count < 2; count += 1) {
    await group.renewAndWait(4000);
    await group.trigger();
  }
  await group.bucket.delete([(await group.objects()).find((name) => name.includes("/leases-"))!]);
  expect(await group.restoredMs()).toBe(60_000);
  await group.trigger();
  expect(await group.restoredMs()).toBe(56_000);
});

test("renewals are read in pages", async () => {
  const { client } = new Renewed();
  const lines = Array.from({ length: 1100 }, (_, at) => JSON.stringify({ key: `k${at}`, value: "", ttl_ms: 60_000 }));
  await client.imported(lines.join("\n"), "", {}, "default");
  const ask = askLeader(new ClusterClient(), client.nodes.target());
  const first = foundIn("renewals", await ask({ kind: "renewals", sinceMs: 0, after: null }));
  const second = foundIn("renewals", await ask({ kind: "renewals", sinceMs: 0, after: first.next }));
  expect([new Set([...first.leases, ...second.leases].map(({ id }) => id)).size, second.next]).toEqual([1100, null]);
});
