/** Tests that an import is verified by the state at its end. */

import { expect, onTestFinished, test, vi } from "vitest";
import { Comparison } from "../../../../src/store/backup/import/comparison.ts";
import { FakeNamespace } from "../../../group/fake-namespace.ts";
import { BackupClient } from "../backup-client.ts";

test.each([[[""]], [["2", "1"]], [["", "1"]]])(
  "keys of the exports %j that another client changes meanwhile are differing",
  async (prefixes) => {
    const client = new BackupClient(new FakeNamespace());
    for (let at = 10; at < 22; at += 1) await client.put(`/v1/kv/${at}?ttl=1d`, "v".repeat(400_000));
    const dump = (await Promise.all(prefixes.map((prefix) => client.export(`?prefix=${prefix}`)))).join("");
    expect(await client.imported(dump)).toMatchObject({ verified: true });
    const finish = vi.spyOn(Comparison.prototype, "finish");
    onTestFinished(() => finish.mockRestore());
    finish.mockImplementationOnce(async function (this: Comparison, store) {
      await client.delete("/v1/groups/copy/kv/10");
      await client.put("/v1/groups/copy/kv/11", "other");
      await client.put("/v1/groups/copy/kv/10-unrelated", "other");
      await this.finish(store);
    });
    expect(await client.imported(dump)).toMatchObject({ verified: false, differing: 2 });
  },
);

test("a key has its whole lifetime at a revision to which an import has skipped", async () => {
  const client = new BackupClient(new FakeNamespace());
  for (let count = 0; count < 9; count += 1) await client.put("/v1/kv/other", "v");
  await client.put("/v1/groups/copy/kv/k?ttl=1h", "v");
  await client.imported(await client.export());
  await client.delete("/v1/groups/copy/kv/k");
  const { revision } = await (await client.get("/v1/groups/copy/usage")).json<{ revision: number }>();
  expect(await client.entries("copy", `?prefix=k&revision=${revision - 1}`)).toMatchObject([{ ttl_ms: 3_600_000 }]);
});
