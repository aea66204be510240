/** `GET /v1/restore`: an interrupted restore names all that is needed to finish it. */

import { expect, test, vi } from "vitest";
import type { UnfinishedRestore } from "../../../../src/client/index.ts";
import { ApiError } from "../../../../src/group/base/errors.ts";
import { Importer } from "../../../../src/store/backup/import/import.ts";
import { describeUnfinished } from "../../../../src/tools/cli/restore/advised-command.ts";
import { FakeNamespace } from "../../../group/fake-namespace.ts";
import { BackupClient } from "../backup-client.ts";
import { fakeBucket } from "../fake-bucket.ts";

test.each([
  ["default", "", 1100, ""],
  ["default", "&exact=true&only=k", 1100, " --only k --exact --yes"],
  ["copy", "", 1100, ""],
  ["copy", "&only=k0000&prefix=a%20b&if_absent=true", 100, " --only k0000 --prefix 'a b' --keep-existing"],
])("a restore into %s with '%s' is finished with what is listed", async (into, query, written, flags) => {
  const bucket = fakeBucket();
  const client = new BackupClient(new FakeNamespace(), { RAFT_BACKUPS: bucket });
  const list = async () =>
    (await (await client.get(`/v1/groups/${into}/restore`)).json<{ restores: UnfinishedRestore[] }>()).restores;
  await client.fill(1100);
  await client.post("/v1/backups");
  await client.put("/v1/kv/k0000-late", "1");
  const { until_revision: revision } = await client.post("/v1/backups");
  if (into === "default") await client.delete("/v1/kv?prefix=k");
  const beginPart = vi.spyOn(Importer.prototype, "beginPart");
  beginPart.mockResolvedValueOnce().mockRejectedValueOnce(new ApiError("unavailable", "It was interrupted."));
  await client.post(`/v1/restore?into=${into}&revision=${String(revision)}${query}`);
  beginPart.mockRestore();

  const [restore] = await list();
  expect(restore).toMatchObject({ revision, from: "default", written });
  expect(describeUnfinished(into, restore!)).toContain(
    `\`raftctl --group default restore --into ${into}${flags} --revision ${restore!.revision}\``,
  );
  const options = Object.entries({ ...restore!.options, into, revision }).map(
    ([name, value]) => `${name}=${encodeURIComponent(String(value))}`,
  );
  expect(await client.post(`/v1/restore?${options.join("&")}`)).toMatchObject({ verified: true });
  expect([await list(), (await client.pairs(into)).length]).toEqual([[], written + 1]);
  expect((await bucket.list({ prefix: `${into}/restores/unfinished` })).objects).toEqual([]);
});
