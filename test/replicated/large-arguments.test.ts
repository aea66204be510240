/** Tests arguments that would fill the memory when they are encoded. */

import { expect, test } from "vitest";
import { encodeArguments } from "../../src/replicated/call-codec.ts";

const text = "x".repeat(100_000);

test.each([
  ["one text many times", Array.from({ length: 100_000 }, () => text)],
  ["a list of holes", Array(4e9)],
  ["one large buffer", new ArrayBuffer(50e6)],
])("%s is refused early", (_, argument) => {
  expect(() => encodeArguments({ method: "add", args: [argument] })).toThrow("The arguments of add() are too large");
});
