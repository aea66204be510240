/** Tests JSON and `.env` files. */

import { fromBytes, textOf, toBytes } from "../../../../src/tools/cli/bytes.ts";
import { describe, expect, test } from "vitest";
import { CliError } from "../../../../src/tools/cli/exit.ts";
import { type Format, readRecords } from "../../../../src/tools/cli/files/read-file.ts";
import type { FileChoices } from "../../../../src/tools/cli/files/file-record.ts";

function read(text: string, format: Format, choices: FileChoices = {}): [string, string][] {
  const records = readRecords(toBytes(text), format, choices);
  return records.map(({ key, value }) => [textOf(key) ?? "", textOf(value) ?? ""]);
}

function refusal(text: string, format: Format): string {
  try {
    read(text, format);
  } catch (error) {
    if (error instanceof CliError) return `${error.message}\n${error.hint}`;
    throw error;
  }
  throw new Error("the file was read");
}

function warningsOf(text: string, format: Format, choices: FileChoices = {}): string[] {
  const warnings: string[] = [];
  read(text, format, { ...choices, warn: (sentence) => warnings.push(sentence) });
  return warnings;
}

describe("JSON", () => {
  test("refuses metadata with a number that would become null", () => {
    expect(refusal('[{"key":"a","value":"b","metadata":{"n":1e400}}]', "json")).toContain("number beyond");
  });

  test("keeps all digits, and text without its quotes", () => {
    const text = '{"id": 12345678901234567890, "name": "K\\u00f6ln", "list": [1.0, {"a": "b c"}], "empty": {}}';
    expect(read(text, "json")).toEqual([
      ["id", "12345678901234567890"],
      ["name", "Köln"],
      ["list", '[1.0,{"a":"b c"}]'],
      ["empty", "{}"],
    ]);
  });

  test("has entries in a list, a page of the HTTP API, or lines", () => {
    const entries = [
      '{"key":"a","value":"1"}',
      '{"key":"/wA=","key_encoding":"base64","value":"Mg==","encoding":"base64"}',
    ];
    const bytes = readRecords(toBytes(`[${entries.join()}]`), "json", {});
    expect(bytes.map(({ key }) => fromBytes(key, "hex"))).toEqual(["61", "ff00"]);
    const expected = read(entries.join("\n"), "ndjson");
    expect(expected.map(([, value]) => value)).toEqual(["1", "2"]);
    expect(read(`[${entries.join()}]`, "ndjson")).toEqual(expected);
    expect(read(entries.join("\r\n"), "json")).toEqual(expected);
    expect(read(`{"items":[${entries.join()}],"cursor":null,"revision":7}`, "json")).toEqual(expected);
  });

  test("is a page of the HTTP API only if its items are a list", () => {
    expect(read('{"items":{"a":1}}', "json")).toEqual([["items", '{"a":1}']]);
    expect(read('{"items":"7"}', "json")).toEqual([["items", "7"]]);
  });

  test("does not take the base64 of etcd for text", () => {
    expect(refusal('{"key":"YQ==","create_revision":1,"value":"Yg=="}', "ndjson")).toContain("a dump of etcd");
  });

  test.each([
    '{"create_revision":1,"key":"YQ==","lease":7,"mod_revision":1,"value":"Yg==","version":1}',
    '{"key":"YQ==","createRevision":"1","modRevision":"1","version":"1","value":"Yg=="}',
    '{"key":"YQ==","value":"Yg==","mod_revision":1}',
  ])("recognizes etcd's fields in any order: %s", (entry) => {
    expect(refusal(entry, "ndjson")).toContain("a dump of etcd");
    for (const text of [`[${entry}]`, `${entry}\n${entry}`]) expect(refusal(text, "json")).toContain("a dump of etcd");
    expect(read(entry, "ndjson", { key: "key" })).toEqual([["YQ==", "Yg=="]]);
  });

  test("does not take the lines of a backup for those of etcd", () => {
    const sorted = (key: string): string => `{"create_revision":1,"key":"${key}","value":"test"}\n`;
    expect(read(sorted("name") + sorted("a"), "ndjson")).toHaveLength(2);
    expect(read('{"key":"name","value":"test","create_revision":1,"mod_revision":1}', "ndjson")).toHaveLength(1);
  });

  test.each(['{"key":"a","value":"b"}', '{"a":{"value":"b"}}'])("warns if --format json divides %s", (text) => {
    expect(warningsOf(text, "json", { isFormatNamed: true })).toEqual([expect.stringContaining("--format object")]);
    expect(warningsOf(text, "object", { isFormatNamed: true })).toEqual([]);
  });

  test("names the details of a key that it does not store", () => {
    const entry = '"key":"a","value":"b","metadata":{"by":"me"},"content_type":null';
    expect(warningsOf(`{${entry}}`, "ndjson")).toEqual([]);
    expect(warningsOf(`{${entry},"note":1}`, "ndjson")).toEqual([
      "The field metadata is ignored.",
      "The field note is ignored.",
    ]);
    const foreign = '{"key":"a","value":"b","expirationTtl":60,"ttl_ms":5,"version":1}';
    expect(warningsOf(foreign, "ndjson")).toEqual(["The field expirationTtl is ignored."]);
    expect(warningsOf(`{${entry},"encoding":"utf8","ttl":"1h"}`, "ndjson")).toEqual(["The field ttl is ignored."]);
    expect(warningsOf(`{${entry},"note":1}`, "ndjson", { value: "metadata" })).toEqual([
      "The field value is ignored.",
      "The field note is ignored.",
    ]);
  });

  test.each<[string, FileChoices, string]>([
    ['{"key":"a","value":"\\"b\\"","encoding":"json"}', {}, "encoding"],
    ['{"key":"a","content":"Mg==","encoding":"base64"}', { value: "content" }, "encoding"],
    ['{"name":"YQ==","key_encoding":"base64","value":"b"}', { key: "name" }, "key_encoding"],
    ['{"name":"a","value":"b","lease":"7"}', { key: "name" }, "lease"],
  ])("names the encoding or lease that it does not apply: %s", (line, choices, field) => {
    expect(warningsOf(line, "ndjson", choices)).toEqual([`The field ${field} is ignored.`]);
  });

  test("keeps metadata that a backup has only as text", () => {
    const line = '{"key":"a","value":"Mg==","encoding":"base64","metadata_text":"[1e2]"}';
    expect(readRecords(toBytes(line), "ndjson", {})).toMatchObject([{ metadata: [100] }]);
    expect(warningsOf(line, "ndjson")).toEqual([]);
  });

  test.each(['{"a":{"metadata":null,"value":"b"}}', '{"a":{"value":"b","expiration":7},"c":null}'])(
    "recognizes the dump of Workers KV %s",
    (text) => expect(refusal(text, "json")).toContain("a dump of Workers KV"),
  );

  test("has what the HTTP API says of a key, and still its encoding", () => {
    const entry =
      '{"key":"a","value":"Mg==","encoding":"base64","updated_at":"2030-01-01T00:00:00Z","updated_by":"ann"}';
    expect(read(`[${entry}]`, "json")).toEqual([["a", "2"]]);
    expect(read('{"type":"put","key":"a","value":"Mg==","encoding":"base64"}', "ndjson")).toEqual([["a", "2"]]);
  });

  test.each<FileChoices>([{ key: "key" }, { value: "value" }])(
    "keeps its encodings and its type with %o",
    (choices) => {
      const line = '{"key":"YQ==","key_encoding":"base64","value":"Mg==","encoding":"base64","content_type":"a/b"}';
      expect(readRecords(toBytes(line), "ndjson", choices)).toEqual(readRecords(toBytes(line), "ndjson", {}));
    },
  );

  test("decodes only the field that an encoding describes", () => {
    expect(read('{"id":"a","value":"Mg==","encoding":"base64"}', "ndjson", { key: "id" })).toEqual([["a", "2"]]);
    expect(refusal('{"key":"a","value":"32","encoding":"hex"}', "ndjson")).toContain('no encoding "hex"');
  });

  test("can be objects that follow each other, as jq prints them", () => {
    const text = '{\n  "key": "a",\n  "value": "1"\n}\n{\n  "key": "b",\n  "value": "2"\n}\n';
    const expected = [
      ["a", "1"],
      ["b", "2"],
    ];
    expect(read(text, "ndjson")).toEqual(expected);
    expect(read(text, "json")).toEqual(expected);
    expect(refusal('{"key":"a","value":"1"}\n{"key":"b",\n', "ndjson")).toMatch(/^Line 2: /);
  });

  test("can have any names of keys", () => {
    expect(read('{"flags":"a","export":"b","kvs":"c"}', "json")).toEqual([
      ["flags", "a"],
      ["export", "b"],
      ["kvs", "c"],
    ]);
  });

  test("of other programs needs the names of its fields", () => {
    const text = '[{"id":7,"plan":"pro"}]';
    expect(refusal(text, "json")).toMatch(/key\?\n.*--key: id, plan/);
    expect(read(text, "json", { key: "id", value: "plan" })).toEqual([["7", "pro"]]);
    expect(read(text, "json", { key: "id", rows: true })).toEqual([["7", '{"plan":"pro"}']]);
  });

  test.each([
    '{"export":{"format":1}}\n{"key":"a","value":"b"}',
    '{"header":{},"kvs":[{"key":"YQ==","value":"Yg=="}]}',
    '[{"key":"a","flags":0,"value":"Yg=="}]',
    '[{"key":"a","value":"Yg==","base64":true}]',
    '[{"Key":"a","Flags":0,"Value":"Yg=="}]',
    '{"a":{"value":"b"},"c":{"value":null}}',
  ])("that is a dump of a store is left to restore: %s", (text) => {
    expect(refusal(text, "json")).toContain("raftctl restore");
  });

  test.each<[string, string, RegExp]>([
    ["a comma too many", '{\n "a": 1,\n}', /^This is not valid JSON.*line 3/],
    ["a missing end", '{"a": 1', /not valid JSON. Expected ',' or '}'/],
    ["an object that can be one entry or two", '{"key":"a","value":"b"}', /--format ndjson/],
    ["an entry without a key", '[{"key":null,"value":"c"}]', /has no key.\n.*--skip-without-key/],
    ["a long number", '[{"key":"a","value":"b","metadata":{"id":12345678901234567890}}]', /2\^53.\n.*raftctl restore/],
    ["the names of a Workers KV list", '[{"name":"a","value":"b","expiration":1}]', /`name`.\nRename.*--key name/],
    ["half a character", '{"a":"\\udcff"}', /unpaired surrogate/],
    ["no text at all", " \n", /The file is empty/],
    ["a repeated member", '[{"key":"a","key":"b","value":"c"}]', /has key twice/],
  ])("with %s is refused", (_, text, message) => {
    expect(refusal(text, "json")).toMatch(message);
  });
});

test("a table that repeats its header is a question, and notes among its rows get a warning", () => {
  const text = "key,value\na,1\n# other, note\nKey,Value\nb,2\nTotal,3\n";
  expect(refusal(text, "csv")).toMatch(/^Line 4: Does this row repeat the header\?/);
  const warnings: string[] = [];
  const records = read(text, "csv", { repeatedHeader: "skip", warn: (sentence) => warnings.push(sentence) });
  expect(records.map(([key]) => key)).toEqual(["a", "# other", "b", "Total"]);
  expect(warnings.map((sentence) => sentence.split(":")[0])).toEqual(["Line 3", "Line 6"]);
});

test("the rows above a key named key are not dropped in silence", () => {
  const warnings: string[] = [];
  read("a,1\nkey,value\nb,2\n", "csv", { warn: (sentence) => warnings.push(sentence) });
  expect(warnings).toEqual([expect.stringContaining("--no-header")]);
});

test("the rows above a header that the user names are not dropped in silence", () => {
  const choices = { key: "name", value: "price" };
  for (const row of ["apple,1,red", "apple,1,"]) {
    const warnings = warningsOf(`${row}\nname,price,note\npear,3,\n`, "csv", choices);
    expect(warnings).toEqual([expect.stringContaining("--no-header")]);
  }
  expect(warningsOf("Prices,,\nname,price,note\npear,3,\n", "csv", choices)).toEqual([]);
});

test("a lifetime that the store would refuse is refused before any write", () => {
  expect(refusal('{"key":"a","value":"b","ttl_ms":90000000000000}', "ndjson")).toMatch(/^Line 1: ttl_ms must be/);
});

describe(".env", () => {
  test("has comments, quotes and values of several lines", () => {
    const text = "# settings\r\nexport HOST=example.org\r\n\r\nKEY=\"a\\n#b\r\nc\"\nRAW='$x\\n' # note\nEMPTY=\n";
    expect(read(text, "env")).toEqual([
      ["HOST", "example.org"],
      ["KEY", "a\n#b\nc"],
      ["RAW", "$x\\n"],
      ["EMPTY", ""],
    ]);
  });

  test.each(String.raw`C:\tools\bin C:\new \\server\share ^\d+\t$ say\"hi\"`.split(" "))(
    "asks what the backslashes in %s mean",
    (value) => {
      const text = `A="${value}"\nB="b"\n`;
      expect(refusal(text, "env")).toMatch(/^Line 1: Do the backslashes .*\n.*--escapes/);
      expect(read(text, "env", { escapes: "keep" })).toEqual([
        ["A", value],
        ["B", "b"],
      ]);
    },
  );

  test("keeps a backslash before the last quote of its line", () => {
    expect(read('A="C:\\dir\\"\nB="b"\n', "env")).toEqual([
      ["A", "C:\\dir\\"],
      ["B", "b"],
    ]);
  });

  test("does not take the rest of a quoted value for a comment", () => {
    expect(read('A="C:\\dir\\"\nB="#fff"\nC="c"#it\'s new\n', "env", { escapes: "keep" })).toEqual([
      ["A", "C:\\dir\\"],
      ["B", "#fff"],
      ["C", "c"],
    ]);
    expect(refusal('A="ab"#cd"\n', "env")).toContain("text after the quoted value");
  });

  test("expands the escapes that the user chooses", () => {
    const text = String.raw`A="a\n\t\\\""`;
    expect(read(text, "env", { escapes: "expand" })).toEqual([["A", 'a\n\t\\"']]);
    expect(read(text, "env", { escapes: "lines" })).toEqual([["A", 'a\n\\t\\\\\\"']]);
  });

  test("names what is open or wrong", () => {
    expect(refusal("A=1\nB=x # y\n", "env")).toMatch(/^Line 2: Is # y a comment\?\n.*--comments strip/);
    expect(refusal("A=1\nwhat\n", "env")).toMatch(/^Line 2: /);
    expect(refusal('A="1\n', "env")).toMatch(/^Line 1: The closing quote is missing/);
    expect(refusal('A="1" 2\n', "env")).toMatch(/^Line 1: There is text after the quoted value/);
    expect(read("B=x # y\n", "env", { comments: "strip" })).toEqual([["B", "x"]]);
    expect(read("B=x # y\n", "env", { comments: "keep" })).toEqual([["B", "x # y"]]);
  });
});

describe("null", () => {
  test.each(["", ',"encoding":"base64"', ',"note":1'])("as the value of an entry with %j needs a choice", (rest) => {
    const text = `{"key":"b","value":"2"}\n{"key":"a","value":null${rest}}`;
    expect(refusal(text, "ndjson")).toMatch(/^Line 2: The value is null.*\n.*--nulls skip/);
    const chosen = (["skip", "empty", "text"] as const).map((nulls) => read(text, "ndjson", { nulls })[1]);
    expect(chosen).toEqual([undefined, ["a", ""], ["a", "null"]]);
  });

  test("as a member is stored with a warning, unless there is a choice", () => {
    const warnings: string[] = [];
    const warn = (text: string): void => void warnings.push(text);
    expect(read('{"a":null,"b":"null"}', "json", { nulls: "skip", warn })).toEqual([["b", "null"]]);
    expect(read('{"a":null}', "json", { warn })).toEqual([["a", "null"]]);
    expect(warnings).toEqual([expect.stringContaining("--nulls")]);
  });

  test("is no content type, and a number is neither a type nor base64", () => {
    const [record] = readRecords(toBytes('{"key":"a","value":"1","content_type":null}'), "ndjson", {});
    expect(record).not.toHaveProperty("contentType");
    expect(refusal('{"key":"a","value":"1","content_type":5}', "ndjson")).toContain("must be text");
    expect(refusal('{"key":"a","value":5,"encoding":"base64"}', "ndjson")).toContain("must be text");
  });
});

test("a very long value is read from JSON, and refused as too long in an .env file", () => {
  const value = "x".repeat(10_000_000);
  expect(readRecords(new TextEncoder().encode(`{"a":"${value}"}`), "json", {})[0]?.value.length).toBe(value.length);
  expect(refusal(`A="${value}"`, "env")).toContain("too long");
});
