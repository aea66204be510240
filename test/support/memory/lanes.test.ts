/** Tests how many items of a request run at once. */

import { expect, test } from "vitest";
import { mapInLanes } from "../../../src/support/memory/lanes.ts";
import { isolate } from "../../../src/support/memory/memory.ts";

const items = Array.from({ length: 200 }, (_, at) => at);

test("a crowd shares the further lanes, and each request gets its results in their order", async () => {
  let [open, most] = [0, 0];
  const work = async (item: number) => {
    most = Math.max(most, ++open);
    for (let turn = 0; turn <= item % 7; turn += 1) await Promise.resolve();
    open -= 1;
    return item;
  };
  expect([await mapInLanes(items, work), most]).toEqual([items, 128]);
  expect(await Promise.all(items.map(() => mapInLanes(items, work)))).toEqual(items.map(() => items));
  expect(most).toBeLessThan(3 * items.length);
  expect(isolate.memory().load("reports")).toBe(0);
});

test("an error ends the work, and frees its memory", async () => {
  const begun: number[] = [];
  await expect(
    mapInLanes(items, (item) => Promise.reject(new Error(`no ${begun.push(item)}`)), { maxLanes: 3 }),
  ).rejects.toThrow("no");
  expect([begun, isolate.memory().load("reports")]).toEqual([[0, 1, 2], 0]);
});
