/** A write that fails leaves no temporary file. */

import { mkdtempSync, rmSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { writePath } from "../../../../src/tools/cli/files/paths.ts";

test("a source that fails before the draft is open leaves none", async () => {
  const folder = mkdtempSync(join(tmpdir(), "raftctl-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const failing = { [Symbol.asyncIterator]: () => ({ next: () => Promise.reject(new Error("lost")) }) };
  for (let attempt = 0; attempt < 20; attempt += 1) {
    await expect(writePath(join(folder, "backup"), failing)).rejects.toThrow("lost");
  }
  expect(await readdir(folder)).toEqual([]);
});
