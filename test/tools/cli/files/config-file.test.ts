/** Tests the import of YAML, TOML and properties. */

import { expect, test } from "vitest";
import { textOf } from "../../../../src/tools/cli/bytes.ts";
import { formatOf, readRecords } from "../../../../src/tools/cli/files/read-file.ts";
import type { FileChoices } from "../../../../src/tools/cli/files/file-record.ts";
import { Buffer } from "../grpc/node-buffer.ts";

function read(ending: string, file: string | Uint8Array, choices: FileChoices = {}): unknown {
  const bytes = typeof file === "string" ? Buffer.from(file) : file;
  const records = readRecords(bytes, formatOf(`config.${ending}`)!, choices);
  return Object.fromEntries(records.map(({ key, value }) => [textOf(key), textOf(value)]));
}

const numbers = "1.10 1e3 -0 inf 9223372036854775807 2024-01-02 1979-05-27T07:32:00.123456-08:00".split(" ");

test.each([...numbers, "no", "On", "tRUE", "+1", "0x1F", "1_000", "010", "22:22", ".5", "1".repeat(30)])(
  "YAML keeps %s",
  (word) => {
    for (const start of ["", "%YAML 1.1\n---\n"]) {
      expect(read("yaml", `${start}${word}: ${word} # note`)).toEqual({ [word]: word });
    }
  },
);

test.each(numbers)("TOML keeps %s", (word) => {
  expect(read("toml", `a = ${word} # note`)).toEqual({ a: word });
});

test.each([
  ["yaml", "False", "false"],
  ["yaml", "TRUE", "true"],
  ["yaml", "!!bool 'False'", "false"],
  ["yaml", "['False', !!str True]", '["False","True"]'],
  ["toml", "10_000_000", "10000000"],
  ["toml", "[+1, 0o17, 0b1_1, -1_0.2_50e+0_1]", "[1,15,3,-10.250e+01]"],
  ["toml", "0x7FFF_ffff_ffff_ffff", "9223372036854775807"],
])("%s: %s is stored as %s, alone and nested", (ending, word, json) => {
  const text = `a = ${word}\nb = { True = ${word} }`.replaceAll(" =", ending === "yaml" ? ":" : " =");
  expect(read(ending, text)).toEqual({ a: json, b: `{"True":${json}}` });
});

test.each([
  ["yaml", "- key: True\n  value: False\n", { True: "false" }],
  ["yml", "a: {b: [no, 010, 1.10, '1', true, ~, !!str 2]}", { a: '{"b":["no","010",1.10,"1",true,null,"2"]}' }],
  ["yaml", "---\na: |\n  é\n  y\n---\nb: >-\n  x\n  y\n---\n", { a: "é\ny\n", b: "x y" }],
  ["yaml", "a: &a {x: 1, y: 1}\nb:\n  y: 2\n  <<: [*a, {x: 3}]", { a: '{"x":1,"y":1}', b: '{"x":1,"y":2}' }],
  ["yaml", "- key: a\n  value: 1.10\n", { a: "1.10" }],
  [
    "toml",
    "a.b = 1.10\n[[c]]\nd = 'C:\\x'\n[[c]]\n[c.e]\nf = [{g = 1}]",
    { a: '{"b":1.10}', c: '[{"d":"C:\\\\x"},{"e":{"f":[{"g":1}]}}]' },
  ],
  ["toml", 'a = """\n😀\ny"""\nb = 12', { a: "😀\ny", b: "12" }],
  [
    "properties",
    "! note\na.b = 010\nc:x,\\\n  y # z\nd\\ e \\u00e9\\:\nf",
    { "a.b": "010", c: "x,y # z", "d e": "é:", f: "" },
  ],
])("%s: %j is read, also as Windows saves it", (ending, text, expected) => {
  const windows = `\uFEFF${text.replaceAll("\n", "\r\n")}`;
  for (const file of [text, windows]) expect(read(ending, file)).toEqual(expected);
});

test("--flatten makes a key of each nested value", () => {
  const expected = { "db/main/port": "1.10", "db/hosts": '["a"]' };
  expect(read("yaml", "db: {main: {port: 1.10}, hosts: [a]}", { flatten: true })).toEqual(expected);
  expect(read("toml", "[db.main]\nport = 1.10\n[db]\nhosts = ['a']", { flatten: true })).toEqual(expected);
});

test.each([
  ["yaml", "a:\n\tb: 1", "Line 2: This is not valid YAML"],
  ["yaml", "a: 1\na: 2", "Line 2: Line 1 has the same key"],
  ["yaml", "a: {{ .Values.a }}", "template"],
  ["yaml", "a: *.example", "refers to no earlier value"],
  ["yaml", "a: &a [*a]", "refers to no earlier value"],
  ["yaml", "a=1", "not a mapping"],
  ["yaml", "# nothing", "no keys"],
  ["toml", "a = 1\nb = world", "Line 2: This is not valid TOML"],
])("%s: %j is refused", (ending, text, sentence) => {
  expect(() => read(ending, text)).toThrow(sentence);
});

test.each([
  ["yaml", "a: !Ref b", "The tag !Ref"],
  ["yaml", "a: !!binary aGk=", "The tag !!binary"],
  ["yaml", "a: [0x1F]", "stored as text"],
  ["toml", "a = [-inf]", "no number -inf"],
  ["yaml", "colour: #fff", "--nulls"],
  ["properties", "a=1\nb=C:\\temp", "Line 2: A backslash"],
])("%s: %j gets a warning", (ending, text, sentence) => {
  const warnings: string[] = [];
  read(ending, text, { warn: (warning) => warnings.push(warning) });
  expect(warnings).toEqual([expect.stringContaining(sentence)]);
});
