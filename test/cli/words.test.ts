/** Tests that a mistyped option or subcommand is not taken for an argument. */

import { expect, test } from "vitest";
import { CliError } from "../../src/cli/exit.ts";
import { createProgram } from "../../src/cli/program.ts";
import { prepareWords } from "../../src/cli/words.ts";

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
