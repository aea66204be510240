/** Tests base64 as encoders write it, and texts that only look like it. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { decodeBase64, encodeBase64, encodeBase64Url } from "../../../src/support/bytes/base64.ts";

test("each encoder's text is read: either alphabet, padded or not, in lines", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), fc.constantFrom("\n", "\r\n"), (bytes, lineEnd) => {
      const text = encodeBase64(bytes);
      const lines = text.replaceAll(/.{1,76}/g, (line) => line + lineEnd);
      for (const written of [text, text.replaceAll("=", ""), encodeBase64Url(bytes), lines]) {
        expect(decodeBase64(written)).toEqual(bytes);
      }
    }),
  );
});

test.each(["bar", "Zm9=", "YR", "Y", "YQ=", "YQ==YQ==", "Y Q=", "é", "\uFEFFYQ"])("%s is none", (text) => {
  expect(decodeBase64(text)).toBeUndefined();
});
