/** Cursors, and the base64 that they and binary values are written in. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { decodeCursor, decodeListCursor, encodeCursor, encodeListCursor } from "../../../src/store/http/parameters.ts";
import { decodeBase64Url, encodeBase64, encodeBase64Url } from "../../../src/support/bytes/base64.ts";

test("a cursor encodes a key in characters that are safe in URLs", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ minLength: 1, maxLength: 2048 }), (key) => {
      const cursor = encodeCursor(key);
      expect(decodeCursor(cursor)).toEqual(key);
      expect(encodeURIComponent(cursor)).toBe(cursor);
    }),
  );
});

test("the cursor of a reverse list is refused without a direction", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ minLength: 1, maxLength: 2048 }), fc.boolean(), (after, reverse) => {
      const cursor = encodeListCursor(after, reverse) ?? "";
      const decode = (chosen?: boolean): unknown => decodeListCursor(cursor, chosen, (rule) => rule as never);
      const refusal: unknown = expect.stringContaining("set reverse to true");
      expect(decode()).toEqual(reverse ? refusal : { after, reverse });
      for (const chosen of [true, false]) expect(decode(chosen)).toEqual({ after, reverse: chosen });
      // The client of 0.10.0 marks it again.
      expect(decodeListCursor(cursor + (reverse ? ".r" : ""), true, (rule) => rule as never).after).toEqual(after);
      expect(encodeURIComponent(cursor)).toBe(cursor);
    }),
  );
});

test("decoding never throws", async () => {
  await fc.assert(
    fc.property(fc.oneof(fc.string(), fc.base64String(), fc.stringMatching(/^[\w-]{0,9}$/)), (text) => {
      const key = decodeCursor(text);
      expect(key === undefined || (key.length >= 1 && key.length <= 2048)).toBe(true);
    }),
  );
});

test("base64 is that of RFC 4648, of values of any size", () => {
  expect(["", "f", "fo", "foo", "foob"].map((text) => encodeBase64(new TextEncoder().encode(text)))).toEqual([
    "",
    "Zg==",
    "Zm8=",
    "Zm9v",
    "Zm9vYg==",
  ]);
  expect(encodeBase64Url(Uint8Array.of(0xfb, 0xff))).toBe("-_8");
  const large = new Uint8Array(1024 * 1024 + 1).fill(0xab);
  expect(decodeBase64Url(encodeBase64Url(large))).toEqual(large);
});
