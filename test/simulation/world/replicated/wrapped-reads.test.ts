/** Tests that the reads of a wrapped class leave the log as it is. */

import { expect, test } from "vitest";
import { figures } from "../figures/wrapped.ts";

test("1,000 reads from three continents add no entry", async () => {
  const figure = figures.find(({ name }) => name.endsWith("entries for 1,000 reads"));
  const measured = await figure?.measure({ map: "A", commitMs: 15, keepLeader: true, scale: 1 });
  expect(measured?.values).toEqual([0]);
});
