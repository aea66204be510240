/** Compares raftctl's flags with `src/tools/cli/modes.ts`, outside `test/tools/cli/` so that the quick tests include it. */

import type { Command } from "commander";
import { expect, test } from "vitest";
import { checkOptions, meaningOf, modesOf, pathOf } from "../src/tools/cli/check-options.ts";
import { modes, table } from "../src/tools/cli/modes.ts";
import { createProgram } from "../src/tools/cli/program.ts";
import { leavesOf } from "./tools/cli/leaves.ts";

const program = createProgram();
const leaves = leavesOf(program);

const flagsOf = ({ options }: Command): string[] => options.flatMap(({ long }) => long ?? []);
const listedFlags = (leaf: Command): string[] => (modes[pathOf(leaf)] ?? []).flatMap(({ uses }) => uses);
/** Returns lines such as `get --limit`. */
const findInAll = (find: (leaf: Command) => readonly string[]): string[] =>
  leaves.flatMap((leaf) => find(leaf).map((flag) => `${pathOf(leaf)} ${flag}`));

test("each command has modes, of which only the last has no condition", () => {
  expect(Object.keys(modes).sort()).toEqual(leaves.map(pathOf).sort());
  const wrong = Object.entries(modes).filter(([, own]) => own.findIndex(({ when }) => !when) !== own.length - 1);
  expect(wrong.map(([path]) => path)).toEqual([]);
});

test("a mode lists only flags that its command accepts", () => {
  const unknown = findInAll((leaf) => {
    const known = [table, ...flagsOf(program), ...flagsOf(leaf)];
    return listedFlags(leaf).filter((flag) => !known.includes(flag));
  });
  expect(unknown).toEqual([]);
});

test("each flag of a command with several modes is used by one of them", () => {
  const forgotten = findInAll((leaf) => {
    const used = modesOf(leaf).flatMap(({ uses }) => uses);
    return flagsOf(leaf).filter((flag) => !used.includes(meaningOf(leaf, { flag, value: "" }).flag));
  });
  expect(forgotten, "Add each flag to `uses` of its modes in src/tools/cli/modes.ts").toEqual([]);
});

test("each global flag is used by a mode of some command", () => {
  const used = ["--version", "--no-color", ...leaves.flatMap(listedFlags)];
  const forgotten = flagsOf(program).filter((flag) => !used.includes(meaningOf(program, { flag, value: "" }).flag));
  expect(forgotten, "Add each flag to `uses` of its modes in src/tools/cli/modes.ts").toEqual([]);
});

test("the only mode of a command does not repeat the command's own flags", () => {
  const repeated = findInAll((leaf) => {
    return modesOf(leaf).length === 1 ? flagsOf(leaf).filter((flag) => listedFlags(leaf).includes(flag)) : [];
  });
  expect(repeated).toEqual([]);
});

test.each([
  ["incr", []],
  ["list", ["list does not use --new."]],
])("a flag that is added to %s, and to no mode, gets the warnings %j", (path, warnings) => {
  const leaf = leavesOf(createProgram()).find((one) => pathOf(one) === path);
  expect(leaf && checkOptions(leaf.option("--new"), ["a"], [{ flag: "--new", value: "" }])).toEqual(warnings);
});
