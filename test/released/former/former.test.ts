/** Tests the parts of `npm run former` that could hide a break. */

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { projectPath } from "../../support/source-tree.ts";
import { account, differencesOf } from "./account.ts";
import { differences } from "./differences.ts";
import { followMoves, readSource } from "./moved-imports.ts";

const source = readSource(projectPath, new Map([["src/errors.ts", "src/client/base/errors.ts"]]));

test("an import of internal names follows a moved file, and a name that has left that file", () => {
  expect(
    followMoves("test/a.ts", 'import { RaftError, type Code, createApp as app } from "../src/errors.ts";', source),
  ).toBe('import { RaftError } from "../src/client/base/errors.ts"; import { createApp as app } from "../src/app.ts";');
});

test("a name that an entry point does not export is not taken from an internal module", () => {
  const text = 'import { createProgram } from "../src/client/index.ts";';
  expect(followMoves("test/a.ts", text, source)).toBe(text);
});

test("a failure stays open if it has no reason, or if the upgrade steps do not name it", () => {
  const corrects = { input: "1 + 1", gave: "3", wrongBecause: "the sum is 2" };
  const known = [
    { failure: /^named/, corrects, step: "use the cure" },
    { failure: /^unnamed/, corrects, step: "another cure" },
  ];
  const { explained, open } = account(["named", "unnamed", "new"], known, "If it fails, use\n  the cure.");
  expect(explained).toEqual([expect.stringMatching(/^named.*1 \+ 1.*3.*the sum is 2/s)]);
  expect(open).toEqual([expect.stringMatching(/^unnamed/), "new"]);
});

test("only a later change explains a failure, and an unreleased change that corrects nothing explains none", () => {
  const [conflict, words] = [
    { failure: /./, conflict: "one header", step: "" },
    { failure: /./, unpromised: "words" },
  ];
  const all = { a: [conflict], b: [conflict, words] };
  expect(differencesOf("a", ["a", "b"], all)).toEqual([conflict, words]);
  expect(differencesOf("b", ["a", "b"], all)).toEqual([words]);
});

test("the upgrade steps name each change that fails a released test", () => {
  const steps = readFileSync(`${projectPath}/UPGRADING.md`, "utf8").replaceAll(/\s+/g, " ");
  expect(
    Object.values(differences)
      .flat()
      .filter((one) => "step" in one && !steps.includes(one.step)),
  ).toEqual([]);
});
