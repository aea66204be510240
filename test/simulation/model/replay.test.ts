/** Replays traces of the model with the core, and with a mistake in the core. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { mutants } from "../core/mutants.ts";
import { divergenceOf } from "./replay.ts";
import { protocol, sample } from "./sample.ts";
import { type ModelState, readTrace } from "./trace.ts";

const folder = mkdtempSync(join(tmpdir(), "durable-raft-model-"));
const traces: (readonly ModelState[])[] = [];
const violated: string[] = [];

beforeAll(async () => {
  const sampled = await sample({ machine: protocol, samples: 5, steps: 60, seed: 1, folder });
  violated.push(...sampled.violated);
  traces.push(...sampled.traces.map(readTrace));
}, 120_000);

afterAll(() => rmSync(folder, { recursive: true }));

test("the core does what the model does, step by step", () => {
  expect(violated).toEqual([]);
  expect(traces.map(({ length }) => length)).toEqual([61, 61, 61, 61, 61]);
  expect(traces.map(divergenceOf)).toEqual([null, null, null, null, null]);
});

test("a core that commits with less than a majority diverges from the model", () => {
  const undo = mutants.find(({ name }) => name === "one node less than a majority commits")!.install!();
  const found = traces.map(divergenceOf).filter((divergence) => divergence !== null);
  undo();
  expect(found.join("\n")).toMatch(/commit of n\d is 1, and in the model 0/);
});
