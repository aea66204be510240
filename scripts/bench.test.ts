/** Tests the command line and the reports of `npm run bench`. */

import { describe, expect, test } from "vitest";
import { readRatios, replaceTables } from "./bench/documented.ts";
import { compare } from "./bench/figure-values.ts";
import { parseOptions } from "./bench/options.ts";
import { keyOf } from "./bench/requests.ts";
import type { Run } from "./bench/result.ts";
import { counterEntry, safeguards, withoutSafeguard } from "./bench/safeguards.ts";
import { bundleWorker } from "../src/tools/local/bundle.ts";

const figures = {
  perSecond: 4000,
  medianMs: 2.5,
  p99Ms: 90,
  refusedPerSecond: 0,
  refusedP99Ms: 0,
  failures: 0,
  generatorLoad: 0.1,
  processorMs: 0.2,
  rounds: [4000],
};

const run: Run = {
  command: "npm run bench -- --document",
  machine: "a machine",
  versions: { workerd: "1" },
  sections: {
    writes: {
      comparisons: [
        { name: "PUT", unit: "a second", value: 4000, base: { name: "one plain object", value: 3200 } },
        { name: "gap", unit: "ms", value: 200 },
      ],
      cells: [{ load: "PUT", contestant: "durable-raft", figures }],
    },
  },
};

describe("options", () => {
  test("name one's own workload", () => {
    const options = parseOptions(["--url", "http://localhost:1/v1/groups/a", "--mix", "put=1, get=3"], "secret");
    expect(options).toMatchObject({ mode: "workload", workload: { connections: 32, token: "secret" } });
    expect(options?.workload.mix).toEqual([
      { operation: "put", weight: 1 },
      { operation: "get", weight: 3 },
    ]);
  });

  test.each([
    ["--mix", "fly=1"],
    ["--mix", "put=0"],
    ["--size", "0"],
    ["--seconds", ""],
    ["--url", "localhost:8787"],
    ["--calls", "--start"],
    ["--start", "--next"],
    ["--against", "HEAD"],
  ])("refuse %s %s", (...words) => {
    expect(() => parseOptions(words, "")).toThrow(/^(?:--|choose)/);
  });
});

describe("beside an earlier commit", () => {
  test.each([
    ["ms", [100, 100], [105, 96], ""],
    ["ms", [100, 100], [50, 106], "worse"],
    ["ms", [100], [90], "better"],
    ["ms", [100], [Infinity], "worse"],
    ["ms", [0.1], [0.2], ""],
    ["times", [0], [1], "worse"],
    ["a second", [100], [90], "worse"],
    ["a second", [100], [110], "better"],
  ] as const)("%s that go from %j to %j get the verdict %j", (unit, former, now, verdict) => {
    const lines = compare({ name: "a", unit }, { values: former }, { values: now });
    expect(lines).toMatchObject([{ verdict }]);
  });

  test("each part of a figure has a verdict of its own", () => {
    const [former, now] = [10, 20].map((rows) => ({ values: [1], parts: { put: [rows] } }));
    expect(compare({ name: "a", unit: "rows" }, former!, now!)).toEqual([
      { name: "a", former: "1 rows", now: "1 rows", verdict: "" },
      { name: "put", former: "10 rows", now: "20 rows", verdict: "worse" },
    ]);
  });

  test("a scene that the commit cannot play shows its error", () => {
    const lines = compare({ name: "a", unit: "ms" }, "Error: 404", { values: [1] });
    expect(lines).toMatchObject([{ former: "Error: 404", verdict: "not compared" }]);
  });
});

test("successive numbers give each key once, and those of fewer keys again", () => {
  const keysOf = (keys: number) => new Set(Array.from({ length: keys }, (_, number) => keyOf(number, keys)));
  expect(keysOf(10_000).size).toBe(10_000);
  expect([...keysOf(10_000)].slice(0, 10)).toEqual([...keysOf(10)]);
});

test("the ratios in the documentation are those of the run", () => {
  const document =
    "a\n<!-- npm run bench -- --document: begin -->\nold\n<!-- npm run bench -- --document: end -->\nb\n";
  const written = replaceTables(replaceTables(document, run), run);
  expect(readRatios(written)).toEqual(new Map([["PUT", 1.25]]));
  expect(written).toMatch(/^a\n<!--[^]*-->\nb\n$/);
  expect(written).not.toContain("old");
});

test.each(safeguards)("one edit removes the $name of a state machine", async (safeguard) => {
  const counter = await bundleWorker(counterEntry);
  expect(withoutSafeguard(counter, safeguard) === counter).toBe(false);
});
