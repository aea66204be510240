/** Bursts and a lasting overload, for objects whose thread needs 1 ms for a request and 1 ms for a write. */

import type { Figure } from "../benchmark/scenes.ts";
import { type Door, doors, inRush, medianMs, tally } from "../rush/rush.ts";

function burst(door: Door, count: number, isolates: number): Figure {
  return {
    name: `burst of ${count} through ${door}, isolates: ${isolates}`,
    unit: "ms",
    isLong: true,
    measure: () =>
      inRush({ seed: 1, door, isolates }, async (rush) => {
        const sinceMs = rush.nowMs;
        const purchases = await rush.burst(count, 60_000);
        return { values: [rush.nowMs - sinceMs], detail: JSON.stringify(tally(purchases)) };
      }),
  };
}

/** A write takes 7 ms, which saves calls. The bundles of the client raise the capacity a little. */
function overload(door: Door, isolates: number): Figure {
  const durationMs = 60_000;
  return {
    name: `overload of 3 times 125 a second through ${door}, isolates: ${isolates}`,
    unit: "a second",
    isLong: true,
    measure: () =>
      inRush({ seed: 1, door, isolates, writeMs: 7 }, async (rush) => {
        const { capacity, elections } = rush;
        const before = await Promise.all(await rush.offer(capacity / 4, 3000));
        const endMs = rush.nowMs + durationMs;
        const offered = await rush.offer(3 * capacity, durationMs);
        void (await rush.offer(capacity / 4, 5000));
        const after = await Promise.all(await rush.offer(capacity / 4, 3000));
        const served = (await Promise.all(offered)).filter((one) => one.code === "served" && one.endMs <= endMs);
        const medians = `median ${medianMs(before)} ms before, and ${medianMs(after)} ms from 5 s after the end`;
        return {
          values: [(1000 * served.length) / durationMs],
          detail: `${medians}; ${rush.elections - elections} elections`,
        };
      }),
  };
}

export const figures: readonly Figure[] = [
  ...(Object.keys(doors) as Door[]).flatMap((door) =>
    [500, 5000].flatMap((count) => [1, 100].map((isolates) => burst(door, count, isolates))),
  ),
  ...(["plain object", "stubs", "raftGroup", "HTTP", "client"] as const).flatMap((door) =>
    [1, 100].map((isolates) => overload(door, isolates)),
  ),
];
