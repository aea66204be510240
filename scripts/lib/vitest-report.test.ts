/** Tests how a test run is counted, including interrupted runs. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { formatTally, parseTally } from "./tally.ts";
import { countTests } from "./vitest-report.ts";

let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "durable-raft-report-"));
});

afterEach(() => rmSync(folder, { recursive: true }));

function count(files: readonly (readonly [status: string, tests: readonly string[]])[], exitCode: number) {
  const path = join(folder, "report.json");
  const testResults = files.map(([status, tests]) => ({
    name: join(process.cwd(), "test/some.test.ts"),
    status,
    message: "no such module\n    at somewhere",
    assertionResults: tests.map((testStatus) => ({
      status: testStatus,
      fullName: "it works",
      failureMessages: testStatus === "failed" ? ["Error: it does not\n    at somewhere"] : [],
    })),
  }));
  writeFileSync(path, JSON.stringify({ testResults }));
  return countTests(path, exitCode);
}

test("tests are counted by their result", () => {
  const tally = count(
    [
      ["passed", ["passed", "passed", "skipped"]],
      ["failed", ["passed", "failed"]],
    ],
    1,
  );
  expect(tally).toEqual({
    passed: 3,
    failed: 1,
    failures: ["test/some.test.ts > it works: Error: it does not"],
  });
});

test("a file that does not load is a failure", () => {
  expect(
    count(
      [
        ["passed", ["passed"]],
        ["failed", []],
      ],
      1,
    ),
  ).toEqual({ passed: 1, failed: 1, failures: ["test/some.test.ts: no such module"] });
});

test("a file with a failed hook after its tests is a failure", () => {
  expect(count([["failed", ["passed"]]], 1)).toMatchObject({ passed: 1, failed: 1 });
});

test("a run with another error is a failure", () => {
  expect(count([["passed", ["passed"]]], 1)).toMatchObject({ passed: 1, failed: 1 });
});

test("a run without tests is a failure", () => {
  expect(count([["passed", ["skipped"]]], 0)).toMatchObject({ passed: 0, failed: 1 });
});

test("a run without a report is a failure", () => {
  expect(countTests(join(folder, "missing.json"), 0)).toMatchObject({ passed: 0, failed: 1 });
});

test("only the last line of an output is read as a tally", () => {
  expect(parseTally(`3 passed, 2 failed\nand so on\n${formatTally({ passed: 12, failed: 0 })}\n`)).toEqual({
    passed: 12,
    failed: 0,
  });
  expect(parseTally("3 passed, 2 failed\nand then it broke off")).toEqual({ passed: 0, failed: 1 });
});
