/** Files whose keys have the names that the detection of formats looks at are read exactly, or refused. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { textOf, toBytes } from "../../../../src/tools/cli/bytes.ts";
import { CliError } from "../../../../src/tools/cli/exit.ts";
import { type Format, readRecords } from "../../../../src/tools/cli/files/read-file.ts";
import { detectedNames } from "../../../harness/detected-names.ts";

const word = fc.oneof(fc.constantFrom(...detectedNames), fc.constantFrom("items", "key", "value"));
const entries = [{ key: "a", value: "b" }];
// `items` beside a number in `revision` is a page of the HTTP API.
const value = fc.oneof(word, fc.constantFrom(null, [], [1], entries, { a: 1 }, { value: "x" }));
const pairs = fc.uniqueArray(fc.tuple(word, value), { selector: ([key]) => key, minLength: 1, maxLength: 4 });

function read(text: string, format: Format, choices = {}): unknown[] {
  return readRecords(toBytes(text), format, choices).map((record) => [textOf(record.key), textOf(record.value)]);
}

function readOrHint(text: string): unknown[] | string {
  const warnings: string[] = [];
  try {
    const records = read(text, "json", { warn: (sentence: string) => warnings.push(sentence) });
    return warnings.find((sentence) => sentence.includes("read as a list")) ?? records;
  } catch (error) {
    if (error instanceof CliError) return error.hint;
    throw error;
  }
}

test("the members of an object are read exactly, or a message names the option that reads them", async () => {
  const property = fc.property(pairs, fc.constantFrom(0, 2), (all, indent) => {
    const text = JSON.stringify(Object.fromEntries(all), undefined, indent);
    const expected = all.map(([key, one]) => [key, typeof one === "string" ? one : JSON.stringify(one)]);
    expect(read(text, "object")).toEqual(expected);
    const outcome = readOrHint(text);
    const refusal: unknown = expect.stringContaining("--format object");
    expect(outcome).toEqual(typeof outcome === "string" ? refusal : expected);
  });
  await fc.assert(property, { numRuns: 500 });
});

test("entries are read exactly from a list, lines and a page", async () => {
  const property = fc.property(fc.array(fc.tuple(word, word), { minLength: 1, maxLength: 4 }), (all) => {
    const items = all.map(([key, text]) => ({ key, value: text }));
    expect(read(JSON.stringify(items), "json")).toEqual(all);
    expect(read(items.map((item) => JSON.stringify(item)).join("\n"), "ndjson")).toEqual(all);
    expect(read(JSON.stringify({ items, cursor: null, revision: 7 }), "json")).toEqual(all);
    expect(read(JSON.stringify({ items }), "ndjson")).toEqual(all);
  });
  await fc.assert(property);
});
