/** Tests how the console shows values and names. */

import { describe, expect, test } from "vitest";
import { diffLines } from "../../../src/tools/console/data/diff.ts";
import { bytesOfName, foldersOf, nameOf, shownName } from "../../../src/tools/console/data/names.ts";
import { blobOf, hexDump, indentJson, kindOf } from "../../../src/tools/console/data/values.ts";

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

describe("a name", () => {
  test.each([
    ["text", bytes("a/ä ")],
    ["bytes that are no text", Uint8Array.of(255, 0, 120)],
    ["text that looks like such bytes", bytes("\u0000xff")],
  ])("of %s leads back to its key", (_, key) => {
    expect(bytesOfName(nameOf(key))).toEqual(key);
  });

  test("shows control characters, and characters that change the direction of text", () => {
    expect(shownName("a\nb\u202Ec")).toBe("a\\u{a}b\\u{202e}c");
    expect(shownName(nameOf(Uint8Array.of(255, 0)))).toBe("0xff00");
  });

  test("is below its folders", () => {
    expect(foldersOf("a/b/c")).toEqual([
      { name: "a/", prefix: "a/" },
      { name: "b/", prefix: "a/b/" },
    ]);
  });
});

describe("a value", () => {
  const item = (text: string, contentType = "text/plain") => ({ value: bytes(text), contentType });

  test("is shown by what it is", () => {
    expect(kindOf(item('{"a":1}'))).toBe("json");
    expect(kindOf(item("{a"))).toBe("text");
    expect(kindOf(item("\u0000"))).toBe("bytes");
    expect(kindOf(item("GIF", "image/gif"))).toBe("image");
    // A picture of this type can contain programs.
    expect(kindOf(item("<svg/>", "image/svg+xml"))).toBe("text");
  });

  test("of JSON keeps its numbers and texts", () => {
    const text = '{"id":9007199254740993,"s":"a, {b}: \\"c\\"","none":[],"list":[1.0,{"x":null}]}';
    const shown = indentJson(text);
    expect(shown.replaceAll(/\n\s*/g, "").replaceAll('": ', '":')).toBe(text);
    expect(shown.split("\n")).toHaveLength(11);
  });

  test("of bytes is shown as hexdump does", () => {
    expect(hexDump(bytes("01234567\n"))).toBe(`0000  30 31 32 33 34 35 36 37  01234567\n0008  0a${" ".repeat(21)}  ·`);
  });
});

test("a difference keeps common lines", () => {
  const lines = diffLines("a\nb\nc", "a\nx\nc\nd").map(({ sign, text }) => sign + text);
  expect(lines).toEqual([" a", "-b", "+x", " c", "+d"]);
});

test.each([
  ["IMAGE/PNG; a=b", "image/png"],
  ["image/png;,image/svg+xml", "image/png"],
  ["image/png,text/html", "application/octet-stream"],
  ["image/svg+xml", "application/octet-stream"],
  ["text/html", "application/octet-stream"],
])("a value of the type %s reaches the browser as %s", (stored, given) => {
  expect(blobOf(bytes("<svg/>"), stored).type).toBe(given);
});
