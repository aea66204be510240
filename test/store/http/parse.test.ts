/** Tests numbers, durations and times in the spellings that people use. */

import { describe, expect, test } from "vitest";
import { parseDurationMs, parseTtlMs } from "../../../src/support/time/duration.ts";
import { lifetimeOf, parseCount, parseInt64, parseMomentMs } from "../../../src/store/http/parse.ts";

describe("a whole number", () => {
  test.each([
    ["5", "5"],
    ["+5", "5"],
    [" 5\n", "5"],
    ["007", "7"],
    ["5.0", "5"],
    ["1e3", "1000"],
    ["1.5E+1", "15"],
    ["-9223372036854775808", "-9223372036854775808"],
    ["9223372036854775808", undefined],
    ["1.5", undefined],
    ["1,000", undefined],
    ["0x10", undefined],
    ["", undefined],
  ])("%j is %s", (text, expected) => {
    expect(parseInt64(text)).toBe(expected);
  });

  test("may have to be a count", () => {
    expect(["0", "1e3", "-1", "9007199254740992"].map(parseCount)).toEqual([0, 1000, undefined, undefined]);
  });
});

describe("a duration", () => {
  test.each([
    ["30s", 30_000],
    ["30 S", 30_000],
    ["1.5h", 5_400_000],
    ["1m30s", 90_000],
    ["1e3ms", 1000],
    ["+5s", 5000],
    ["PT30S", 30_000],
    ["P1DT1H1M0.5S", 90_060_500],
    ["pt1.5h", 5_400_000],
    ["PT", undefined],
    ["P", undefined],
    ["P1M", undefined],
    ["PT-5S", undefined],
    ["5x", undefined],
    ["5s5", undefined],
    ["-5s", undefined],
    ["s", undefined],
  ])("%s has %s ms", (text, expected) => {
    expect(parseTtlMs(text)).toBe(expected);
  });

  test("without a unit is in seconds only as a time to live", () => {
    expect(["5", "5.0", "1e3", "0.5", "+5"].map(parseTtlMs)).toEqual([5000, 5000, 1_000_000, 500, 5000]);
    expect(parseDurationMs("5", ["ms", "s"])).toBeUndefined();
  });
});

test.each([
  ["2027-01-01T00:00:00Z", "2027-01-01T00:00:00.000Z"],
  ["2027-01-01t00:00:00z", "2027-01-01T00:00:00.000Z"],
  ["2027-01-01 00:00:00+00:00", "2027-01-01T00:00:00.000Z"],
  ["2027-01-01T00:00:00 00:00", "2027-01-01T00:00:00.000Z"],
  ["2027-01-01T02:00:00.5+0200", "2027-01-01T00:00:00.500Z"],
  ["2027-01-01T00:00:00.123456789-05:30", "2027-01-01T05:30:00.123Z"],
  ["2027-01-01T00:00Z", "2027-01-01T00:00:00.000Z"],
  ["2016-12-31T23:59:60Z", "2017-01-01T00:00:00.000Z"],
  ["1798761600000", "2027-01-01T00:00:00.000Z"],
  ["1.7987616e12", "2027-01-01T00:00:00.000Z"],
  ["2027-01-01T00:00:00", undefined],
  ["2027-02-30T00:00:00Z", undefined],
  ["2027-01-01T25:00:00Z", undefined],
  ["2027-01-01T00:00:00+24:00", undefined],
  ["01/02/2027", undefined],
])("the moment %s is %s", (text, expected) => {
  const milliseconds = parseMomentMs(text);
  expect(milliseconds === undefined ? undefined : new Date(milliseconds).toISOString()).toBe(expected);
});

test.each([
  ["1900000000", "is in seconds"],
  ["1700000000", "is in the past"],
  ["1700000000000", "is in the past"],
])("an expiry at %s %s", (moment, reason) => {
  const read = (): unknown =>
    lifetimeOf({ expires_at: moment }, 1_800_000_000_000, (_, rule) => {
      throw new Error(rule);
    });
  expect(read).toThrow(reason);
});
