/** Runs the documented backup of a replicated object with a local bucket. */

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { backUpAndRestore, backupWorker } from "../../../harness/object-backup.ts";
import { startLocalCluster } from "../../../harness/local-cluster.ts";
import { readBlocks } from "../../../harness/examples.ts";

test("the Worker of this test has the lines of the manual", () => {
  const example = readBlocks("docs/replicate/operations.md").find(({ heading }) => heading === "Back up an object");
  const lines = example?.text.split("\n").filter((line) => /^\w/.test(line)) ?? [];
  expect(lines).toHaveLength(3);
  for (const line of lines) expect(readFileSync(backupWorker.entry, "utf8")).toContain(line);
});

test.each([1, 11])("an object of %i MB goes to R2 and back", async (megabytes) => {
  const statePath = mkdtempSync(join(tmpdir(), "raft-object-backup-"));
  onTestFinished(() => rmSync(statePath, { recursive: true, force: true }));
  const cluster = await startLocalCluster({ ...backupWorker, statePath, isCalm: true });
  onTestFinished(() => cluster.stop());
  expect(await (await fetch(new URL("restore", cluster.url))).text()).toContain("The bucket has no export");
  expect((await backUpAndRestore(cluster.url, megabytes)).bytes).toBeGreaterThan(megabytes * 1e6);
});
