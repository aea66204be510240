/** Tests that the times drawn from the network's rules agree with the measurements behind them. */

import { expect, test } from "vitest";
import {
  drawCommitMs,
  drawOneWayMs,
  regions,
  roundTripMs,
  transferMs,
} from "../../../src/tools/emulator/network/rules.ts";
import { Random } from "../../simulation/core/random.ts";

function percentiles(drawOne: (draw: () => number) => number): (share: number) => number {
  const random = new Random(1);
  const times = Array.from({ length: 20_000 }, () => drawOne(() => random.next())).toSorted((a, b) => a - b);
  return (share) => times[Math.floor(share * times.length)] ?? Number.NaN;
}

test("a round trip is the same in both directions, and shortest within a region", () => {
  for (const one of regions) {
    for (const other of regions.filter((region) => region !== one)) {
      expect(roundTripMs(one, other)).toBe(roundTripMs(other, one));
      expect(roundTripMs(one, other)).toBeGreaterThan(roundTripMs(one, one));
    }
  }
});

test("most round trips over the Atlantic take 110 to 135 ms, and one in a hundred much longer", () => {
  const at = percentiles((draw) => drawOneWayMs("enam", "weur", 0, draw) + drawOneWayMs("weur", "enam", 0, draw));
  expect(at(0)).toBeGreaterThanOrEqual(110);
  expect(at(0.98)).toBeLessThanOrEqual(136);
  expect(at(0.995)).toBeGreaterThan(283);
  expect(at(0.995)).toBeLessThan(473);
});

test("a large call takes as long as measured, and a larger one longer", () => {
  const times = [0, 50_000, 500_000, 1_500_000, 2_500_000].map((bytes) => Math.round(96 + transferMs(bytes, 96)));
  expect(times).toEqual([96, 118, 390, 533, 676]);
});

test("commits under load have the measured percentiles", () => {
  const at = percentiles((draw) => drawCommitMs(true, draw));
  expect(at(0.5) / 52).toBeCloseTo(1, 1);
  expect(at(0.99) / 192).toBeCloseTo(1, 1);
});
