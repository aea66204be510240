/** Checks that the deliberate mistakes of chaos runs still fit the code and the faults. */

import { expect, test } from "vitest";
import { mutants } from "./mutants.ts";
import { faults } from "./nemesis.ts";

test.each(Object.entries(mutants))("%s replaces existing code", (_name, { install, nemesis }) => {
  // This throws if the replaced method was renamed. Later test files share the process, so the mistake must not stay.
  expect(() => install()()).not.toThrow();
  const known = faults.map(({ name }) => name);
  expect(nemesis.filter((name) => !known.includes(name))).toEqual([]);
});
