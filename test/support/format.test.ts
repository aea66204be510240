/** Tests how sizes and durations are written and read. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { parseDurationMs, parseTtlMs } from "../../src/support/time/duration.ts";
import { formatBytes, formatDuration } from "../../src/support/format.ts";

test("a size has at most three digits", () => {
  const sizes = [0, 999, 1000, 99_960, 999_700, 1.5e9];
  expect(sizes.map(formatBytes)).toEqual(["0 B", "999 B", "1.0 kB", "100 kB", "1.0 MB", "1.5 GB"]);
});

test("a duration has at most two units", () => {
  const seconds = [0.9996, 1.5, 59.7, 90, 3599.7, 86_400, 97_500, 273_600];
  const written = ["1 s", "1.5 s", "1 min", "1 min 30 s", "1 h", "1 d", "27 h 5 min", "3 d 4 h"];
  expect(seconds.map((count) => formatDuration(count * 1000))).toEqual(written);
});

test("a written duration is read back within a twentieth", async () => {
  const durations = fc.tuple(fc.double({ min: 1, max: 10, noNaN: true }), fc.nat(10));
  await fc.assert(
    fc.property(durations, ([factor, power]) => {
      const ms = Math.round(factor * 10 ** power);
      const read = parseDurationMs(formatDuration(ms), ["ms", "s", "min", "h", "d"]) ?? Number.NaN;
      expect(Math.abs(read - ms)).toBeLessThanOrEqual(ms / 20);
    }),
  );
});

test("a capital M is read only in ISO 8601, where it can't mean months", () => {
  expect(["6M", "P6M", "PT6M", "6m"].map(parseTtlMs)).toEqual([undefined, undefined, 360_000, 360_000]);
});
