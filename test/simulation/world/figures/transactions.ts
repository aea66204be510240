/** The times of updates and transactions, alone and on a hot key. */

import type { RaftClient } from "../../../../src/client/index.ts";
import { adders, rush } from "../client/hot-key.ts";
import { placesOf } from "../map.ts";
import { atRandom, type Figure, quantile } from "../benchmark/scenes.ts";
import { onStage, type Trips, within } from "../stage.ts";

function alone(name: string, bound: (trips: Trips) => number, act: (raft: RaftClient) => Promise<unknown>): Figure {
  return {
    name: `calls, ${name}`,
    unit: "ms",
    targetsOn: within(bound),
    measure: (conditions) =>
      onStage(conditions, async (stage) => ({
        values: await stage.fromEach((worker) => worker.request(act)),
        detail: "",
      })),
  };
}

function readsTogether(length: number): Figure {
  return alone(
    `transaction, ${length} reads together`,
    ({ read, write, commit }) => read + write + commit,
    (raft) =>
      raft.transaction(async (tx) => {
        await Promise.all(Array.from({ length }, (_, at) => tx.get(`k${at}`)));
        await tx.put("k0", "v");
      }),
  );
}

function burst(count: number, isolates: number, targetMs?: number): Figure {
  return {
    name: `calls, hot key: the slowest of ${count} updates from ${isolates === 1 ? "one isolate" : `${isolates} isolates`}`,
    unit: "ms",
    ...(targetMs !== undefined && { targets: [targetMs] }),
    measure: (conditions) =>
      onStage(
        { ...conditions, isAged: true, isolates, at: placesOf(conditions.map).slice(isolates === 1 ? 1 : 0) },
        async (stage) => {
          const { result, dollarsPerMillion } = await stage.metered(count, () => rush(stage, "update", count));
          const timesMs = result.map(({ sum, tookMs }) => (sum === undefined ? Infinity : tookMs));
          return { values: [Math.max(...timesMs)], detail: `$${dollarsPerMillion.toFixed(0)} a million` };
        },
      ),
  };
}

function steady(call: keyof typeof adders, perSecond: number): Figure {
  return {
    name: `calls, hot key: the median of ${perSecond} ${call}s a second for a minute, from 12 isolates`,
    unit: "ms",
    measure: (conditions) =>
      onStage({ ...conditions, isAged: true, isolates: 12 }, async (stage) => {
        const startMs = stage.nowMs;
        const added = await rush(stage, call, Math.ceil(60 * perSecond * conditions.scale), atRandom(stage, perSecond));
        const byPlace = placesOf(conditions.map).map((place) => added.filter((one) => one.place === place));
        const failures = byPlace.map((all) => all.filter(({ sum }) => sum === undefined).length);
        const rate = (1000 * added.filter(({ sum }) => sum !== undefined).length) / (stage.nowMs - startMs);
        const slowestMs = Math.max(...added.map(({ tookMs }) => tookMs));
        return {
          values: byPlace.map((all) =>
            quantile(
              all.map(({ tookMs }) => tookMs),
              0.5,
            ),
          ),
          detail: `${rate.toFixed(1)} a second, slowest ${slowestMs.toFixed(0)} ms, failed ${failures.join("/")}`,
        };
      }),
  };
}

export const figures: readonly Figure[] = [
  alone("update", ({ quorum, write }) => quorum + write, adders.update),
  readsTogether(5),
  readsTogether(50),
  burst(50, 1, 750),
  burst(50, 10, 5800),
  burst(500, 10, 5800),
  burst(100, 100),
  steady("update", 10),
  steady("update", 100),
  steady("transaction", 3),
  steady("transaction", 10),
];
