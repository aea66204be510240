/** Tests which state folders follow `RAFT_JURISDICTION`. */

import { mkdirSync, mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { forgetState, keepsJurisdictions } from "../../../src/tools/local/state-folder.ts";

test("a folder with objects of 0.10.0 ignores the setting until it is emptied", () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), "durable-raft-state-"));
  const objects = join(folder.path, "do");
  mkdirSync(objects);
  expect(keepsJurisdictions(folder.path)).toBe(false);
  forgetState(folder.path);
  expect(keepsJurisdictions(folder.path)).toBe(true);
  mkdirSync(objects);
  expect(keepsJurisdictions(folder.path)).toBe(true);
});
