/** Tests the advice for replicated objects against all sentences of the findings. */

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { adviceForObject } from "../../src/objects/advice.ts";

test("no advice for an object names a command of the key-value store", () => {
  const isForStore = (line: string): boolean => /`raftctl |compact the history/.test(line);
  const lines = readFileSync("src/cluster/health/findings.ts", "utf8").split("\n").filter(isForStore);
  expect(lines).not.toEqual([]);
  expect(lines.map(adviceForObject).filter(isForStore)).toEqual([]);
});
