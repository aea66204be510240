/** Tests that no released name has disappeared. */

import { expect, test } from "vitest";
import { readReleased } from "./listing.ts";
import { listSurface } from "./present.ts";

test("every released export, member, flag, setting, route, JSON field, error code and metric still exists", async () => {
  const released = readReleased();
  expect(released).toContain("value . runBackups");
  const present = await listSurface();
  expect(released.filter((name) => !present.has(name))).toEqual([]);
});
