/** When a storage will be full at its present rate. */

import { FillForecast } from "../../../src/node/capacity/store-size.ts";

import { expect, test } from "vitest";

test("a steady growth is continued, and without growth there is no forecast", () => {
  const forecast = new FillForecast();
  for (let second = 0; second <= 50; second += 1) forecast.observe(second * 100, second * 1000);
  expect(forecast.fullInMs(5000, 10_000, 50_000)).toBeNull();
  expect(forecast.fullInMs(10_000, 20_000, 100_000)).toBe(100_000);
  expect(forecast.fullInMs(20_000, 20_000, 100_000)).toBe(0);
  expect(forecast.fullInMs(0, 20_000, 100_000)).toBeNull();
});
