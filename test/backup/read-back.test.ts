/** Tests that an import is verified by the state at its end. */

import { expect, onTestFinished, test, vi } from "vitest";
import { Comparison } from "../../src/backup/comparison.ts";
import { FakeNamespace } from "../cluster/fake-namespace.ts";
import { BackupClient } from "./backup-client.ts";

test("keys that another client changes after they were read back are differing", async () => {
  const client = new BackupClient(new FakeNamespace());
  for (let at = 10; at < 22; at += 1) await client.put(`/v1/kv/${at}`, "v".repeat(400_000));
  const dump = await client.export();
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
});
