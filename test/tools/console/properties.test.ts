/** Tests the type, lifetime and metadata that a user types for a key. */

import { expect, test } from "vitest";
import { propertiesIn } from "../../../src/tools/console/data/properties.ts";

const typed = { contentType: " text/plain ", lifetime: "", metadata: "" };

test("empty fields remove the lifetime and the metadata, and untouched ones keep them", () => {
  expect(propertiesIn(typed, "1")).toEqual({ contentType: "text/plain", lifetime: "none", metadata: "null" });
  expect(propertiesIn({ ...typed, lifetime: null, metadata: "1" }, "1")).toEqual({
    contentType: "text/plain",
    lifetime: "keep",
  });
});

test("a lifetime needs a unit", () => {
  expect(propertiesIn({ ...typed, lifetime: "10 min" }).lifetime).toEqual({ ttlMs: 600_000 });
  for (const lifetime of ["10", "0s", "-1h", "1.000s", "1 month"]) {
    expect(() => propertiesIn({ ...typed, lifetime })).toThrow("not a valid TTL");
  }
});

test("metadata becomes a header with the same meaning", () => {
  const { metadata } = propertiesIn({ ...typed, metadata: '{"ä":\t"😀", "n": 1.10}' });
  expect(metadata).toBe(String.raw`{"\u00e4": "\ud83d\ude00", "n": 1.10}`);
  expect(() => propertiesIn({ ...typed, metadata: "{a}" })).toThrow("not valid JSON");
  expect(() => propertiesIn({ ...typed, contentType: "tëxt" })).toThrow("Enter a type");
});
