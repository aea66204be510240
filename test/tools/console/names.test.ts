/** How the console shows and finds the names of keys. */

import { expect, test } from "vitest";
import { matchesName, shownName } from "../../../src/tools/console/data/names.ts";

test.each(["a b/c", "👩🏽\u200d💻", "❤\ufe0f", "🏳\ufe0f\u200d🌈", "کتاب\u200cها", "ශ්\u200dරී"])(
  "%s is shown as it is",
  (name) => {
    expect(shownName(name)).toBe(name);
  },
);

test.each([
  ["a / b  c", "a␣/␣b␣␣c"],
  ["a\u00a0b\u3164", "a\\u{a0}b\\u{3164}"],
  ["🍎\u200d🍐", "🍎\\u{200d}🍐"],
  ["در\u200cها", "در\\u{200c}ها"],
  ["کتاب\u200c", "کتاب\\u{200c}"],
])("%j is spelled out", (name, shown) => {
  expect(shownName(name)).toBe(shown);
});

test("different names are never shown alike", () => {
  const parts = ["", "a", " ", "␣", "/", "\u200d", "\\u{200d}", "\\", "u{5c}"];
  const names = new Set(parts.flatMap((one) => parts.flatMap((two) => parts.map((three) => one + two + three))));
  expect(new Set([...names].map(shownName)).size).toBe(names.size);
});

test("a name is found without its joiners, in another normal form, and by what is shown", () => {
  expect(matchesName("کتابها", "کتاب\u200cها")).toBe(true);
  expect(matchesName("É", "cafe\u0301")).toBe(true);
  expect(matchesName("a␣", "a ")).toBe(true);
  expect(matchesName("\u200d", "plain")).toBe(false);
});
