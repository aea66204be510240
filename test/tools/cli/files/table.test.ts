/** Tests tables as spreadsheets and people save them. */

import { textOf, toBytes } from "../../../../src/tools/cli/bytes.ts";
import { describe, expect, test } from "vitest";
import { refuseBinary } from "../../../../src/tools/cli/files/decode-text.ts";
import { readRecords } from "../../../../src/tools/cli/files/read-file.ts";
import type { FileChoices } from "../../../../src/tools/cli/files/file-record.ts";
import { csvLine, safeCell } from "../../../../src/tools/cli/files/safe-cell.ts";
import { exportHeader } from "../../../../src/tools/cli/files/table.ts";
import { CliError } from "../../../../src/tools/cli/exit.ts";

function read(file: string | Uint8Array, choices: FileChoices = {}): Record<string, string> {
  const bytes = typeof file === "string" ? toBytes(file) : file;
  const records = readRecords(bytes, "csv", choices);
  return Object.fromEntries(records.map(({ key, value }) => [textOf(key) ?? "", textOf(value) ?? ""]));
}

function latin1(text: string): Uint8Array {
  return Uint8Array.from(text, (character) => character.charCodeAt(0));
}

function utf16(text: string): Uint8Array {
  return new Uint8Array(Uint16Array.from(text, (character) => character.charCodeAt(0)).buffer);
}

/** The message and the hint, which names the flag that decides. */
function refusal(file: string | Uint8Array, choices: FileChoices = {}): string {
  try {
    read(file, choices);
  } catch (error) {
    if (error instanceof CliError) return `${error.message}\n${error.hint}`;
    throw error;
  }
  throw new Error("the file was read");
}

const fruit = { apples: "1,5", plums: "two\r\nlines" };

describe("a table", () => {
  test.each<[string, string | Uint8Array]>([
    ["with commas", 'key,value\napples,"1,5"\nplums,"two\r\nlines"\n'],
    ["with semicolons, as Excel saves it in most of Europe", 'key;value\r\napples;1,5\r\nplums;"two\r\nlines"\r\n'],
    ["with tabs", 'key\tvalue\napples\t1,5\nplums\t"two\r\nlines"'],
    ["that declares its separator", 'sep=;\r\nkey;value\r\napples;1,5\r\nplums;"two\r\nlines"'],
    ["with a byte order mark", '\uFEFFkey;value\napples;1,5\nplums;"two\r\nlines"'],
    [
      "with a title, empty rows and other columns",
      'Stock of 2026;;\n;;\nKey;Value;Note\napples;1,5;x\n;;\nplums;"two\r\nlines";\n',
    ],
    ["with a title of two cells", 'Stock;2026\nkey;value\napples;1,5\nplums;"two\r\nlines"\n'],
    ["with a blank behind each separator", 'key; value; note\napples; 1,5; \nplums; "two\r\nlines";\n'],
  ])("%s", (_, file) => {
    expect(read(file)).toEqual(fruit);
  });

  test("keeps dates, numbers and blanks as they were typed", () => {
    const typed = { a: "01/02/2024", b: "1.234,56", c: " 007 ", d: "=1+1" };
    const rows = Object.entries(typed).map(([key, value]) => `${key};${value}`);
    expect(read(["key;value", ...rows].join("\n"))).toEqual(typed);
  });

  test("can have quotes within cells, as Google Sheets writes them into TSV", () => {
    const table = 'key\tvalue\npipe\t5" wide\nhi\tsay "hi, you" twice\nlines\t"a ""b""\nc"\n';
    expect(read(table)).toEqual({ pipe: '5" wide', hi: 'say "hi, you" twice', lines: 'a "b"\nc' });
    expect(refusal('key\tvalue\na\t"hi" he said\n')).toContain("Line 2: The table has a misplaced quote");
  });

  test("in windows-1252 has its signs, on every version of Node", () => {
    const table = latin1("key;value\nplum;5 \x80 \x96 K\xF6ln\n");
    expect(read(table, { encoding: "windows-1252" })).toEqual({ plum: "5 € – Köln" });
  });

  test.each(["\uFEFF", ""])("in UTF-16 is read only with its --encoding (mark %j)", (mark) => {
    const table = utf16(`${mark}key\tvalue\napples\t1,5\nplums\t"two\r\nlines"`);
    expect(read(table, { encoding: "utf-16le" })).toEqual(fruit);
    expect(refusal(table)).toMatch(/^The file is not .*utf-8.*\n.*--encoding.*utf-16le/);
  });

  test("can have blanks around its keys, which are invisible", () => {
    const table = "key;value\n plum\u00A0; 1\npear;2\n";
    expect(refusal(table)).toMatch(/^Line 2: .* around "plum" .*\n.*--key-blanks strip/);
    expect(read(table, { keyBlanks: "strip" })).toEqual({ plum: " 1", pear: "2" });
    expect(read(table, { keyBlanks: "keep" })).toEqual({ " plum\u00A0": " 1", pear: "2" });
  });

  test("takes the columns that the user names", () => {
    const table = "sku,name,price\n7,plum,2\n";
    expect(read(table, { key: "sku", value: "price" })).toEqual({ 7: "2" });
    expect(read(table, { key: "sku", rows: true })).toEqual({ 7: '{"name":"plum","price":"2"}' });
    expect(read("7,plum\n8,pear\n", { header: false })).toEqual({ 7: "plum", 8: "pear" });
  });
});

test("neither a misplaced quote nor a blank value decides the separator of a table without a header", () => {
  expect(refusal("a;b,,,,,,\r\n", { header: false, columns: "export" })).toContain("--separator");
  for (const file of ['a\t"x","y"\n', 'a|"Hi", she said\n', 'a,b\t"x" y\n']) {
    expect(refusal(file, { header: false })).toContain("--separator");
  }
  expect(read('"a;b","1"\n', { header: false })).toEqual({ "a;b": "1" });
  expect(read('a\t{"x":1,"y":2}\n', { header: false })).toEqual({ a: '{"x":1,"y":2}' });
});

describe("what a table loses", () => {
  function warningsOf(file: string, choices: FileChoices = {}): string[] {
    const warnings: string[] = [];
    read(file, { ...choices, warn: (text) => void warnings.push(text) });
    return warnings;
  }

  test.each(["\t", "|"])("with %j includes quotes, unless they are to be kept", (separator) => {
    const values = { a: "1", b: '"dark"', c: '"open', d: '12"' };
    const file = [["key", "value"], ...Object.entries(values)].map((cells) => cells.join(separator)).join("\n");
    expect(warningsOf(file)).toEqual([expect.stringMatching(/^From line 3 on, .* --quotes keep/)]);
    expect(warningsOf(file, { quotes: "strip" })).toEqual([]);
    expect(read(file, { quotes: "keep" })).toEqual(values);
  });

  test.each<[string, FileChoices, string]>([
    ["key,value,ttl\na,1,60\n", {}, "column ttl is"],
    ["key,value,\na,1,20\n", { value: "value" }, "column 3 is"],
    ["key,price,ttl\na,1,60\n", { value: "price" }, "column ttl is"],
    ["key,,b\na,1,2\n", { rows: true }, "column 2 is"],
    ["a,1\nb,1,20\n", { header: false }, "column 3 is"],
    ['key,value\na,  1\nb, "2"\n', {}, "Blanks"],
    ["a, 1\n", { header: false }, "Blanks"],
  ])("in %j gets a warning", (file, choices, words) => {
    expect(warningsOf(file, choices)).toEqual([expect.stringContaining(words)]);
  });

  test.each<[string, FileChoices]>([
    ['key,value,note\na,"1",\n', {}],
    ['"key"\t"value"\n"a"\t"1"\n', {}],
    ["key,value,note\na,1,\n", { value: "value" }],
    [`${csvLine(exportHeader)}a,MQ==,,base64,a/b,1,5\r\n`, {}],
  ])("is nothing that its author would miss in %j", (file, choices) => {
    expect(warningsOf(file, choices)).toEqual([]);
  });
});

test("a workbook is no table", () => {
  expect(() => refuseBinary(toBytes("PK\u0003\u0004"))).toThrow("a spreadsheet");
});

describe("a refusal names the flag or the line", () => {
  test.each<[string, string | Uint8Array, FileChoices, RegExp]>([
    ["an old encoding", latin1("key,value\na,K\xF6ln\n"), {}, /not valid utf-8.\n.*--encoding/],
    ["a Markdown fence", "```csv\nkey,value\na,1\n```\n", {}, /Markdown code fence/],
    ["no column for keys", "sku,price\n7,2\n", {}, /keys\?\n.*--key: sku, price/],
    ["several columns for values", "key,price,name\n7,2,plum\n", {}, /values\?\n.*--value: price, name/],
    ["two separators", "a;key;value\nkey,value\n1,2\n", {}, /separated by , or ;\?\n.*--separator/],
    [
      "data that could be a header",
      "name,text\nkey,Taste\nlock,1\n",
      {},
      /Line 1 or line 2 .*\n.*--key: line 1 has name/,
    ],
    ["rows of separators", ";;\n;;\n", {}, /The file is empty/],
    ["two columns of a name", "key,a,a\n1,2,3\n", { rows: true }, /Line 1: Two columns are called a/],
    ["a row without a key", "key,value\n,1\n", {}, /Line 2: .*no key.\n.*--skip-without-key/],
    ["a row that ends early", "key,value\na,1\nb\n", {}, /Line 3: The row ends/],
    ["an unquoted separator", "key,value\na,1,5\n", {}, /Line 2: The row has 3 cells/],
    ["a quote that does not end", 'key,value\na,"1\n', {}, /quote/],
    ["zero bytes", "key,value\na,\0\n", {}, /raftctl put --file/],
  ])("%s", (_, file, choices, message) => {
    expect(refusal(file, choices)).toMatch(message);
  });
});

test("an export keeps the keys that are only white space", () => {
  const keys = [" ", "\t", "\n", "\u00A0", "\u2028"];
  const lines = keys.map((key) => {
    const { text, encoding } = safeCell(toBytes(key));
    return csvLine([text, "", encoding, "", "", "", ""]);
  });
  expect(Object.keys(read(csvLine(exportHeader) + lines.join("")))).toEqual(keys);
});

describe("an export", () => {
  const rows = [
    [...exportHeader],
    ["YQ==", "Mg==", "base64", "base64", "a/b", '{"by":"me"}', ""],
    ["b", "1234", "", "", "", "", "3600000"],
  ];
  const textFrom = (table: readonly string[][]): string => table.map((cells) => csvLine(cells)).join("");
  const recordsOf = (text: string, choices: FileChoices = {}) => readRecords(toBytes(text), "csv", choices);
  const whole = textFrom(rows);

  test("that is cut within a row is refused", () => {
    for (const end of ["YQ==,Mg", "base64,a/", "b,12", "1234,,,,,36"]) {
      expect(refusal(whole.slice(0, whole.indexOf(end) + end.length))).toContain("cut off");
    }
    expect(read(textFrom(rows.slice(0, 2)).trimEnd())).toEqual({ a: "2" });
  });

  test.each<[string, string, FileChoices]>([
    ["capitals", whole.replace("key,value", "Key,Value"), {}],
    ["other names", whole.replace("key,value", "name,text"), { key: "name", value: "text" }],
    ["a column in front", textFrom(rows.map((cells, at) => [`n${at}`, ...cells])), {}],
    ["another order", textFrom(rows.map((cells) => cells.toReversed())), {}],
  ])("with %s has the same keys", (_, text, choices) => {
    expect(recordsOf(text, choices)).toEqual(recordsOf(whole));
  });

  test("gives the columns that the user names", () => {
    expect(read(whole, { key: "value", value: "key" })).toEqual({ 2: "a", 1234: "b" });
    expect(read(whole, { value: "content_type" })).toEqual({ a: "a/b", b: "" });
  });

  test("is not a table that has only one of its columns, which gets a warning", () => {
    const warnings: string[] = [];
    expect(read("key,value,encoding\na,1,latin1\n", { warn: (text) => warnings.push(text) })).toEqual({ a: "1" });
    expect(warnings).toEqual(["The column encoding is ignored."]);
  });
});

describe("an export that has lost a part", () => {
  const header = `\uFEFF${csvLine(exportHeader)}`;
  const rows = "a,MQ==,,base64,,,\r\nb,2,,,text/plain,,5000\r\n";
  const asExport = { header: false, columns: "export" } as const;

  test("is read without its header only by choice", () => {
    for (const file of [rows, "b,2,,,,,5000\r\n", `${rows}c,cu`, rows + header]) {
      expect(refusal(file, { header: false })).toContain("--columns export");
    }
    const exported = readRecords(toBytes(rows), "csv", asExport);
    expect(exported).toMatchObject([{ value: Uint8Array.of(0x31) }, { contentType: "text/plain", ttlMs: 5000 }]);
    expect(read(rows, { header: false, columns: "plain" })).toEqual({ a: "MQ==", b: "2" });
    expect(refusal(`${rows}c,cu`, asExport)).toContain("cut off");
    expect(read("a,1,,,,,\r\n", { header: false })).toEqual({ a: "1" });
  });

  test("has no rows above its header that are skipped in silence", () => {
    const [file, warnings] = [`${rows}${header}c,3,,,,,\r\n`, [] as string[]];
    expect(read(file, { warn: (text) => void warnings.push(text) })).toEqual({ c: "3" });
    expect(warnings).toEqual([expect.stringContaining("--no-header")]);
    expect(read(file, { ...asExport, repeatedHeader: "skip" })).toEqual({ a: "1", b: "2", c: "3" });
  });

  test("does not empty its keys without the column of the values", () => {
    expect(refusal("key,ttl_ms\na,\n")).toContain("no column value");
    expect(read("key,ttl_ms\na,\n", { value: "ttl_ms" })).toEqual({ a: "" });
  });
});
