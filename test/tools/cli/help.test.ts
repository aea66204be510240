/** Tests which global options the help of a command lists. */

import { expect, test } from "vitest";
import { createProgram } from "../../../src/tools/cli/program.ts";

test.each([
  ["init", "--etcd", false],
  ["init", "--hex", false],
  ["dev", "--token", true],
  ["get", "--hex", true],
  ["lease", "--url", true],
])("%s --help lists %s: %s", (name, flag, isListed) => {
  const command = createProgram().commands.find((one) => one.name() === name);
  expect(command?.helpInformation().includes(flag)).toBe(isListed);
});
