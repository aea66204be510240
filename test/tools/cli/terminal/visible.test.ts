/** Tests that a stored value cannot command a terminal. */

import { expect, test } from "vitest";
import { visible, visibleBytes, visibleJson } from "../../../../src/tools/cli/terminal/visible.ts";

test("control characters become escapes", () => {
  expect(visible("\u001B]0;title\u0007 a\nb \u202Ecba \u009B1m")).toBe("\\x1b]0;title\\x07 a\\nb \\u202ecba \\x9b1m");
  expect(visible("a\tb\n", "\n")).toBe("a\\tb\n");
  expect(visibleBytes(Uint8Array.of(0xff, 0x41, 0x1b))).toBe("\\xffA\\x1b");
});

test("JSON keeps its meaning", () => {
  const text = "\u001B \u009B \u202E \\x41";
  const shown = visibleJson(JSON.stringify(text));
  expect(shown).toBe(String.raw`"\u001b \u009b \u202e \\x41"`);
  expect(JSON.parse(shown)).toBe(text);
});
