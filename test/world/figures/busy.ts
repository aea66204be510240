/** The latencies of a group that is busy with the writes of other callers. */

import { atRandom, every, type Figure, quantile } from "../scenes.ts";
import { onStage } from "../stage.ts";

const seconds = 30;
const samplesPerSecond = 10;

/** The puts come from all three places, at random times. Reads are sent in addition. */
function latency(call: "put" | "get", perSecond: number): Figure {
  return {
    name: `busy, the median ${call} at ${perSecond} puts a second`,
    unit: "ms",
    measure: (conditions) =>
      onStage({ ...conditions, isAged: true }, async (stage) => {
        const run = (kind: typeof call, rate: number) =>
          every(stage, atRandom(stage, rate), rate * seconds, (at) =>
            stage.timed(() =>
              stage.worker(at).request(async (raft) => {
                await (kind === "put" ? raft.put(`k${at % 20}`, "v") : raft.get(`k${at % 20}`));
              }),
            ),
          );
        const puts = run("put", perSecond);
        const [timesMs] = await Promise.all([call === "put" ? puts : run("get", samplesPerSecond), puts]);
        const byPlace = stage.workers.map((worker) => timesMs.filter((_, at) => stage.worker(at) === worker));
        return {
          values: byPlace.map((all) => quantile(all, 0.5)),
          detail: `p95 ${byPlace.map((all) => quantile(all, 0.95).toFixed(0)).join(" / ")} ms`,
        };
      }),
  };
}

export const figures: readonly Figure[] = [10, 100].flatMap((rate) => [latency("put", rate), latency("get", rate)]);
