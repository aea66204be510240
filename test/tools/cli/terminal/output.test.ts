/** Tests tables. */

import { expect, test } from "vitest";
import { Output } from "../../../../src/tools/cli/terminal/output.ts";

test("a table can have more rows than a call can have arguments", () => {
  const rows = Array.from({ length: 200_000 }, (_, position) => [String(position), "x"]);
  expect(new Output({ json: false, colour: false }).formatTable(rows)[0]).toBe("0       x");
});
