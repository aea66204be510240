/** Tests how lists show the keys below `_raft/`. */

import { expect, test } from "vitest";
import { failedOutcome, outcomeOf } from "../../../src/client/coordination/once-outcome.ts";
import { reservedKeyOf } from "../../../src/tools/console/data/reserved.ts";

test.each([
  ["limit/60000/uses", "[[2,1800000000000],[3,1800000001000]]", "5 used"],
  ["limit/60000", "not a count", "not a count"],
  ["once", outcomeOf(undefined), "done"],
  ["once", failedOutcome("too_large"), "done, but the result was not stored: too_large"],
])("the key %s with the value %s is shown as %j", (rest, value, shown) => {
  expect(reservedKeyOf(`_raft/name/${rest}`)?.summarize?.(value)).toBe(shown);
});

test.each(["jobs/name/once", "_raft/name/other", "_raft/%"])("%s is shown as an ordinary key", (key) => {
  expect(reservedKeyOf(key)).toBeUndefined();
});
