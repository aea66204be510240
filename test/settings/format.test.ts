/** Tests the setting that allows new formats. */

import { expect, test } from "vitest";
import { settingWarnings } from "../../src/cluster/health/setting-warnings.ts";
import { mayWrite, readFormat } from "../../src/settings/format.ts";

test.each([
  [undefined, "0.3"],
  ["0.3", "0.3"],
  ["0.4", "0.4"],
  [0.4, "0.4"],
  ["0.4.0", "0.4"],
  ["0.5", "0.5"],
  ["0.7", "0.5"],
  ["0.8", "0.8"],
  ["0.10", "0.8"],
])("%j gives the formats of %s", (given, format) => {
  const env = { RAFT_FORMAT: given };
  expect([readFormat(env), mayWrite(env, "0.4")]).toEqual([format, format !== "0.3"]);
});

test.each(["0.2", "4", "latest", "", true])("%j is named, and allows nothing new", (given) => {
  expect(() => readFormat({ RAFT_FORMAT: given })).toThrow("RAFT_FORMAT must be");
  expect(mayWrite({ RAFT_FORMAT: given }, "0.4")).toBe(false);
});

test.each(["0.9", "0.40", "4.0"])("%j gets a warning, because it gives up the next rollback", (given) => {
  expect(settingWarnings({ RAFT_FORMAT: given })).toEqual([expect.stringContaining("names a later release")]);
});

test.each(["0.3", "0.4", "0.4.1", "0.5", "0.8"])("%j gets no warning", (given) => {
  expect(settingWarnings({ RAFT_FORMAT: given })).toEqual([]);
});
