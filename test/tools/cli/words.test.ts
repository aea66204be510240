/** Tests that a mistyped option or subcommand is not taken for an argument. */

import { expect, test } from "vitest";
import { CliError, messageOf } from "../../../src/tools/cli/exit.ts";
import { createProgram } from "../../../src/tools/cli/program.ts";
import { prepareWords } from "../../../src/tools/cli/words.ts";

const prepare = (line: string): string[] => prepareWords(createProgram(), line.split(" "));

test.each([
  "del a —prefix",
  "rm –prefix a",
  "del a —prefx",
  "del a \u30FCprefix",
  "del a \u2500prefix",
  "del a \u2212\u2212from\u2011key",
  "del a \u200B--prefix",
  "del a \u00A0--prefix",
  "put a —ttl=5s",
  "backup —list",
  "restore file --prefix —dry-run",
])("%s is refused", (line) => {
  expect(() => prepare(line)).toThrow(CliError);
});

test.each(["put a —Ada", "put a -- —ttl", "del —a", "del -- a —prefix", "del -5 -3", "put a —"])(
  "%s is kept",
  (line) => {
    expect(prepare(line)).toEqual(line.split(" "));
  },
);

test.each([
  ["token delete a", "revoke"],
  ["group rm a --yes", "delete"],
  ["group ls", "list"],
  ["--group a member rm n1", "remove"],
  ["lease rm 1", "revoke"],
])("%s is refused with a list that has %s", (line, meant) => {
  expect(() => prepare(line)).toThrow(expect.objectContaining({ hint: expect.stringContaining(meant) as unknown }));
});

test.each(["token", "token a", "token --timeout 5s a", "group -l", "group help put", "group rm --help", "member"])(
  "%s needs no subcommand",
  (line) => {
    expect(prepare(line)).toEqual(line.split(" "));
  },
);

test.each(["del a --yes true", "rm --yes False z", "del a --yes y", "del a --range no", "del --json true -- z"])(
  "the value of the switch in %s is not taken for a bound",
  (line) => {
    expect(() => prepare(line)).toThrow("bound of a range");
  },
);

test.each(["del --yes true", "del --yes 1 5", "del a true --yes", "del --yes -- no yes", "put a --if-absent true"])(
  "%s has no value of a switch",
  (line) => {
    expect(prepare(line)).toEqual(line.split(" "));
  },
);

test.each([
  ["put k --if-present true", 1],
  ["put --if-absent false k", 1],
  ["backup --allow-empty no", 1],
  ["put k true --if-present", 0],
  ["put k --if-present=true true", 0],
  ["put k --if-present -- true", 0],
])("%s gets %i warnings of a value after a switch", (line, count) => {
  const warnings: string[] = [];
  prepareWords(createProgram(), line.split(" "), (sentence) => warnings.push(sentence));
  expect(warnings).toHaveLength(count);
});

test.each(["mv k --overwrite false", "copy --overwrite true k"])("%s renames no key", (line) => {
  expect(() => prepare(line)).toThrow("no separate value");
});

test.each([
  "get k --tokn=SECRET",
  "get k --tokenSECRET",
  "get k --tokenSECRET==",
  "lock a b --tokenSECRET",
  "get k -token=a'\nSECRET",
  "get k --token\tSECRET",
  "get k —token=SECRET",
  "get k --group --token=SECRET",
  "lock a b --token=SECRET",
  "token=SECRET get k",
])("the error of %j names the option without its value", (line) => {
  let shown = "";
  try {
    createProgram().parse(prepare(line), { from: "user" });
  } catch (error) {
    shown = messageOf(error) + (error instanceof CliError ? error.hint : "");
  }
  expect(shown).toContain("tok");
  expect(shown).not.toContain("SECRET");
});

test.each(["get k -pSECRET", "get k -uSECRET:x", "get k --user SECRET", "get k --user=SECRET", "lock a b -pSECRET"])(
  "the error of %j has no password",
  async (line) => {
    const parse = async (): Promise<unknown> => await createProgram().parseAsync(prepare(line), { from: "user" });
    const shown = await parse().catch(messageOf);
    expect(shown).toMatch(/-[pu]/);
    expect(shown).not.toContain("SECRET");
  },
);
