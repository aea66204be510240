/** Requests that all add to one key. */

import type { RaftClient } from "../../../../src/client/index.ts";
import { every } from "../benchmark/scenes.ts";
import type { World } from "../world.ts";

/** Each returns the sum. */
export const adders = {
  update: (raft: RaftClient): Promise<number> => raft.update<number>("hot", (count = 0) => count + 1),
  transaction: (raft: RaftClient): Promise<number> =>
    raft.transaction(async (tx) => {
      const count = ((await tx.getJson<number>("hot")) ?? 0) + 1;
      await tx.putJson("hot", count);
      return count;
    }),
};

export interface Added {
  readonly place: string;
  readonly tookMs: number;
  /** Undefined if the call has failed. */
  readonly sum: number | undefined;
}

/** Sends requests to the workers in turn. Throws if an addition is lost or doubled, or shares its revision. */
export async function rush(
  stage: World,
  call: keyof typeof adders,
  count: number,
  intervalMs = () => 1,
): Promise<readonly Added[]> {
  let doubts = 0;
  const failed = (error: unknown): undefined => void (doubts += Number((error as { ambiguous: boolean }).ambiguous));
  const added = await every(stage, intervalMs, count, async (at) => {
    const [worker, startMs] = [stage.worker(at), stage.nowMs];
    const sum = await worker.request(adders[call]).catch(failed);
    return { place: worker.place, tookMs: stage.nowMs - startMs, sum };
  });
  const sums = added.flatMap(({ sum }) => sum ?? []);
  const entry = await stage.other.request((raft) => raft.get("hot"));
  const stored = entry?.json<number>() ?? 0;
  const isExact = stored >= sums.length && stored <= sums.length + doubts && stored === entry?.version;
  if (!isExact || new Set(sums).size < sums.length) throw new Error(`${sums.length} additions have made ${stored}`);
  return added;
}
