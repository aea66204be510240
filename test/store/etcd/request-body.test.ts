/** Tests JSON with 64-bit numbers, and documents split from a stream of bytes. */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { RequestMemory } from "../../../src/store/http/body/request-memory.ts";
import { DocumentReader, parseJson } from "../../../src/store/etcd/request-body.ts";

describe("a whole number beyond 2^53", () => {
  test.each([
    ["2324035515505337393", 2324035515505337393n],
    ["-9223372036854775808", -9223372036854775808n],
    ["9007199254740993", 9007199254740993n],
    ["9007199254740991", Number.MAX_SAFE_INTEGER],
    ["1e300", 1e300],
    ["12345678901234567.5", Number("12345678901234567.5")],
    ["-0", -0],
  ])("%s is kept", (text, value) => {
    expect(parseJson(`{"a":[${text}],"b":"${text}"}`)).toEqual({ a: [value], b: text });
  });

  test("or any other value is read as JSON.parse does", async () => {
    await fc.assert(
      fc.property(fc.jsonValue(), (value) => {
        const text = JSON.stringify(value);
        const plain: unknown = JSON.parse(text, (_, inner: unknown) => (typeof inner === "number" ? "number" : inner));
        const read = parseJson(`[${text},1234567890123456]`) as unknown[];
        const isNumeric = (inner: unknown): boolean => typeof inner === "number" || typeof inner === "bigint";
        const bare = (inner: unknown): unknown => {
          if (isNumeric(inner)) return "number";
          if (Array.isArray(inner)) return inner.map(bare);
          if (typeof inner !== "object" || inner === null) return inner;
          return Object.fromEntries(Object.entries(inner).map(([key, member]) => [key, bare(member)]));
        };
        expect(bare(read[0])).toEqual(plain);
      }),
    );
  });
});

test.each(["", "{bad", "[1", '{"a":1}x', '{"a":1}{"b":2}', "\u0000", "nul", "01"])("%j is invalid", (text) => {
  expect(() => parseJson(text)).toThrow("invalid JSON");
});

test("text with 200,000 open brackets is invalid", () => {
  expect(() => parseJson(`${"[".repeat(200_000)}1234567890123456`)).toThrow("invalid JSON");
});

describe("a stream of documents", () => {
  const cut = (text: string, size: number): Uint8Array[] => {
    const bytes = new TextEncoder().encode(text);
    return Array.from({ length: Math.ceil(bytes.length / size) }, (_, at) =>
      bytes.subarray(at * size, (at + 1) * size),
    );
  };
  const readAll = (text: string, size: number): string[] => {
    const reader = new DocumentReader(1000);
    const documents = cut(text, size).flatMap((chunk) => reader.take(chunk));
    reader.end();
    return documents;
  };

  test("returns each document unchanged, however the bytes are split", async () => {
    const separator = fc.constantFrom("", "\n", " \r\n\t");
    await fc.assert(
      fc.property(
        fc.array(fc.dictionary(fc.string(), fc.jsonValue())),
        separator,
        fc.nat(40),
        (values, blank, size) => {
          const documents = values.map((value) => JSON.stringify(value));
          fc.pre(documents.every((document) => document.length < 300));
          expect(readAll(blank + documents.join(blank) + blank, size + 1)).toEqual(documents);
        },
      ),
    );
  });

  test("ignores braces and quotes inside strings", () => {
    const documents = ['{"a":"}{\\"}"}', '{"\\\\":"[","é":["]"]}'];
    expect(readAll(documents.join(""), 1)).toEqual(documents);
  });

  test.each(["[]", "1", '"a"', "{}x", "}", "null"])("refuses %s", (text) => {
    expect(() => readAll(text, 100)).toThrow("invalid JSON");
  });

  test.each(["{", '{"a":"', '{}{"a":{}'])("that ends after %s is refused", (text) => {
    expect(() => readAll(text, 2)).toThrow("unexpected end");
  });

  test("buffers no more than the limit", () => {
    const reader = new DocumentReader(10);
    expect(reader.take(new TextEncoder().encode('{"a":"12"}{"a":"12"}'))).toHaveLength(2);
    reader.take(new TextEncoder().encode('{"a":"1'));
    expect(() => reader.take(new TextEncoder().encode("2345"))).toThrow("too large");
  });
});

test("other events get turns between the documents of a chunk", async () => {
  const reader = new DocumentReader(100);
  const documents: unknown[] = [];
  const before = new Promise((resolve) => setTimeout(() => resolve(documents.length), 0));
  for await (const document of reader.parse("{}".repeat(20_000), new RequestMemory())) documents.push(document);
  reader.kept.release();
  expect(documents).toHaveLength(20_000);
  expect(await before).toBeLessThan(4000);
});

test("the blanks between two documents have the limit of a document", () => {
  const reader = new DocumentReader(100);
  expect(reader.take("{}".padEnd(100).repeat(3))).toHaveLength(3);
  expect(() => reader.take("\n".repeat(100))).toThrow("too large");
});
