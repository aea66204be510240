/** Tests the setting that allows new formats. */

import { expect, test } from "vitest";
import { mayWrite, readFormat } from "../../src/settings/format.ts";

test.each([
  [undefined, "0.3"],
  ["0.3", "0.3"],
  ["0.4", "0.4"],
  [0.4, "0.4"],
  ["0.4.0", "0.4"],
  ["0.10", "0.4"],
])("%j gives the formats of %s", (given, format) => {
  const env = { RAFT_FORMAT: given };
  expect([readFormat(env), mayWrite(env, "0.4")]).toEqual([format, format === "0.4"]);
});

test.each(["0.2", "4", "latest", "", true])("%j is named, and allows nothing new", (given) => {
  expect(() => readFormat({ RAFT_FORMAT: given })).toThrow("RAFT_FORMAT must be");
  expect(mayWrite({ RAFT_FORMAT: given }, "0.4")).toBe(false);
});
