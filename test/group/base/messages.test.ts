/** Tests that reasons of nodes become sentences for clients. */

import { expect, test } from "vitest";
import { withPeriod } from "../../../src/group/base/errors.ts";

test.each([
  ["n2 is a member already. Promote or demote it.", "n2 is a member already. Promote or demote it."],
  ["eu-west.a does not answer: HTTP 503", "eu-west.a does not answer: HTTP 503."],
])("a reason becomes a sentence, and keeps its ids: %s", (reason, sentence) => {
  expect(withPeriod(reason)).toBe(sentence);
});
