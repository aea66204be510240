/** The times of `withLock`, `withPermit` and `once`, and the use of their slots in a rush. */

import { type Hold, holds, rush } from "../coordination/rush.ts";
import type { Figure } from "../benchmark/scenes.ts";
import { onStage, within } from "../stage.ts";
import type { World } from "../world.ts";

/** Each time is the median of three calls, because one call may wait for a commit that the group makes by itself. */
async function timesOf(stage: World, hold: Hold): Promise<Record<"until the work" | "whole", number[]>> {
  const untilMs: number[] = [];
  const wholeMs: number[] = [];
  for (let round = 0; round < 3; round += 1) {
    const timesMs = await stage.fromEach((worker) => {
      const sinceMs = stage.nowMs;
      const work = async (): Promise<void> => void untilMs.push(stage.nowMs - sinceMs);
      return worker.request((raft) => hold(raft, work, `n${untilMs.length}`));
    });
    wholeMs.push(...timesMs);
  }
  const medians = (all: number[]): number[] =>
    stage.workers.map((worker) => all.filter((_, at) => stage.worker(at) === worker).toSorted((a, b) => a - b)[1]!);
  return { "until the work": medians(untilMs), whole: medians(wholeMs) };
}

function figuresOf([call, hold]: [string, Hold]): Figure[] {
  return (["until the work", "whole"] as const).map((part, at): Figure => ({
    name: `places, ${call}, ${part}`,
    unit: "ms",
    targetsOn: within(({ read, write, commit }) => (call === "once" ? read : 0) + (at + 1) * (write + commit)),
    measure: (conditions) =>
      onStage({ ...conditions, isAged: true }, async (stage) => ({
        values: (await timesOf(stage, hold))[part],
        detail: "",
      })),
  }));
}

const handOver: Figure = {
  name: "places, pause of a permit between two holders, 50 calls a second",
  unit: "ms",
  measure: (conditions) =>
    onStage({ ...conditions, isAged: true }, async (stage) => {
      const workMs = 500;
      const { busyShare } = await rush(stage, { slots: 3, waitMs: 0, perSecond: 50, seconds: 6, workMs });
      return { values: [workMs / busyShare - workMs], detail: "" };
    }),
};

export const figures: readonly Figure[] = [...Object.entries(holds).flatMap(figuresOf), handOver];
