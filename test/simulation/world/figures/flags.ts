/** The times and the prices of feature flags, which are read with a maximum age or watched. */

import type { AppWorker } from "../app-worker.ts";
import { atRandom, every, type Figure, quantile, restMs } from "../benchmark/scenes.ts";
import { onStage, within } from "../stage.ts";
import type { World } from "../world.ts";

export const recent = { maxStalenessMs: 5000 } as const;

export function readFlag(worker: AppWorker, key = "flag"): Promise<string | null> {
  return worker.request((raft) => raft.getText(key, recent));
}

function mediansByPlace(timesMs: readonly number[]): number[] {
  const timesAt = (place: number): number[] => timesMs.filter((_, at) => at % 3 === place);
  return [0, 1, 2].map((place) => quantile(timesAt(place), 0.5));
}

interface Load {
  readonly perSecond: number;
  readonly count: number;
  readonly hasWrites?: boolean;
  readonly hasNewKeys?: boolean;
}

function reads(item: "ms" | "$", { perSecond, count, hasWrites, hasNewKeys }: Load): Pick<Figure, "unit" | "measure"> {
  const scene = async (stage: World) => {
    await stage.other.request((raft) => raft.put("flag", "on"));
    await stage.sleep(restMs);
    const read = async (at: number): Promise<void> => {
      const [key, value] = hasNewKeys ? [`session${at}`, null] : ["flag", "on"];
      if ((await readFlag(stage.worker(at), key)) !== value) throw new Error(`${key} has the wrong value`);
    };
    const writes = stage.keepActive(hasWrites ? (2 * count) / perSecond : 0);
    const { result, dollarsPerMillion, requests } = await stage.metered(count, () =>
      every(stage, atRandom(stage, perSecond), count, (at) => stage.timed(() => read(at))),
    );
    await writes;
    const detail = `${requests.toFixed(2)} calls each, p90 ${quantile(result, 0.9).toFixed(0)} ms`;
    return { values: item === "$" ? [dollarsPerMillion] : mediansByPlace(result), detail };
  };
  return { unit: item, measure: (conditions) => onStage({ ...conditions, isAged: true }, scene) };
}

/** The median time at each place from the start of a put until a watcher has it. */
export async function watchDelaysMs(stage: World, watchers: number): Promise<number[]> {
  const watchOnce = (at: number): Promise<number> =>
    stage.worker(at).request(async (raft) => {
      for await (const { type } of raft.watch({ key: "flag" })) if (type === "changes") return stage.nowMs;
      throw new Error("the watch ended without the change");
    });
  const arrivals = every(stage, () => 1, watchers, watchOnce);
  await stage.keepActive(8);
  const sentMs = stage.nowMs;
  await stage.other.request((raft) => raft.put("flag", "on"));
  return mediansByPlace((await arrivals).map((atMs) => atMs - sentMs));
}

const busy = { perSecond: 30, count: 600 };
const quiet = { perSecond: 0.1, count: 300 };

export const figures: readonly Figure[] = [
  { name: "calls, flag, median at 30 reads a second", targets: [2, 2, 2], ...reads("ms", busy) },
  { name: "calls, flag, the same beside writes", targets: [2, 2, 2], ...reads("ms", { ...busy, hasWrites: true }) },
  { name: "calls, flag, a million at 30 reads a second", targets: [0.18], ...reads("$", busy) },
  {
    name: "calls, flag, median at a read every 10 s",
    targetsOn: within(({ nearest, quorum }) => nearest + quorum),
    ...reads("ms", quiet),
  },
  { name: "calls, flag, a million at a read every 10 s", targets: [4], ...reads("$", quiet) },
  {
    name: "calls, flag, median at 30 new keys a second",
    targetsOn: within(({ nearest }) => nearest),
    ...reads("ms", { ...busy, hasNewKeys: true }),
  },
  {
    name: "calls, flag, from a put to 1,000 watchers, beside the leader",
    unit: "ms",
    targetsOn: (on) => within(({ write, commit }) => write + commit + 10)(on).slice(0, 1),
    measure: (conditions) =>
      onStage({ ...conditions, isolates: 12 }, async (stage) => {
        const delaysMs = await watchDelaysMs(stage, 1000);
        return { values: delaysMs.slice(0, 1), detail: `${delaysMs.map(Math.round).join(" / ")} ms at all places` };
      }),
  },
];
