/** Tests which messages may travel in responses, so that a replaced instance cannot speak for its node. */

import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { modelMutants, mutate } from "./model-mutants.ts";
import { protocol, replacement, sample } from "./sample.ts";

const folder = mkdtempSync(join(tmpdir(), "durable-raft-model-"));

afterAll(() => rmSync(folder, { recursive: true }));

const sampling = { steps: 60, folder: null };

test("a read is linearizable although the leader's old instance continues", { timeout: 120_000 }, async () => {
  const { violated, witnessed } = await sample({ machine: replacement, samples: 12, seed: 2, ...sampling });
  expect(violated).toEqual([]);
  expect(witnessed.get("readInThePast")).toBeGreaterThan(0);
});

test("a read is not linearizable if requests travel in responses", { timeout: 120_000 }, async () => {
  const mutant = modelMutants.find(({ machine }) => machine === replacement)!;
  const path = join(folder, basename(replacement.path));
  copyFileSync(protocol.path, join(folder, basename(protocol.path)));
  writeFileSync(path, mutate(readFileSync(replacement.path, "utf8"), mutant));
  const { violated } = await sample({ machine: { ...replacement, path }, samples: 40, seed: 4, ...sampling });
  expect(violated).toEqual(["readLinearizability"]);
});
