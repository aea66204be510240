/** When a node says that its storage gets short of room. */

import { StoreGauge } from "../../../src/node/capacity/store-size.ts";

import { expect, test } from "vitest";

test("the level is told when it changes, and not each time that the size wavers around a threshold", () => {
  let bytes = 0;
  const levels: string[] = [];
  const gauge = new StoreGauge(
    () => ({ bytes, limit: 100 }),
    (level) => void levels.push(level),
  );
  let nowMs = 0;
  for (bytes of [10, 79, 80, 79, 81, 79, 90, 89, 91, 87, 80, 79, 77, 76, 95, 5]) gauge.read((nowMs += 100));
  expect(levels).toEqual(["short", "full", "short", "ok", "full", "ok"]);
  bytes = 95;
  expect(gauge.status(nowMs + 100)).toEqual({ bytes: 95, limit: 100, isFull: true, fullInMs: 0 });
});

test.each([
  ["a small storage is measured again soon, before a burst of writes can fill it", 1e6, 2],
  ["a large one is measured less often", 1e10, 1],
])("%s", (_, limit, expected) => {
  let measured = 0;
  const measure = () => ({ bytes: (measured += 1), limit });
  const gauge = new StoreGauge(measure, () => undefined);
  gauge.read(1000);
  gauge.read(1030);
  expect(measured).toBe(expected);
});
