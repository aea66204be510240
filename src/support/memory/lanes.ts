/**
 * Runs the many calls of one request side by side, as far as the isolate has memory for them.
 *
 * A request such as a list of all groups makes a call for each of thousands of items. One at a time would be slow, and
 * all at once could exhaust the isolate's memory. A lane works through the items one after another. `mapInLanes` begins
 * with one lane, and adds more while the pool `reports` of the `MemoryBudget` has space.
 */

import { isolate } from "./memory.ts";

/** The memory of one lane, which is that of two open calls. */
const laneBytes = 16 * 1024;
/**
 * No lane is added once this share of the pool is used. The rest is for the reports on groups, which can't do with
 * less.
 */
const maxLoad = 0.25;
/**
 * The lanes' memory stays reserved for at most this long, because the platform can end a request without running its
 * cleanup.
 */
const maxReservedMs = 60_000;

interface LaneOptions {
  readonly maxLanes?: number;
  /** What an item takes beyond two short calls. */
  readonly extraBytes?: number | undefined;
}

/**
 * Returns the results in the order of the items. The first lane is covered by the memory that every open request has,
 * so nothing waits for memory. After an error no further item begins.
 */
export async function mapInLanes<Item, Result>(
  items: readonly Item[],
  work: (item: Item, at: number) => Promise<Result>,
  { maxLanes = 128, extraBytes = 0 }: LaneOptions = {},
): Promise<Result[]> {
  if (items.length <= 1) return await Promise.all(items.map(work));
  const budget = isolate.memory();
  const share = budget.share("reports");
  const [results, errors, lanes] = [[] as Result[], [] as unknown[], [] as Promise<void>[]];
  let [next, width] = [0, 1];
  const run = async (): Promise<void> => {
    while (next < items.length && errors.length === 0) {
      const at = next++;
      const result = work(items[at] as Item, at);
      if (next < items.length && width < maxLanes && budget.load("reports") < maxLoad) {
        share.hold(width++ * (laneBytes + extraBytes), maxReservedMs);
        begin();
      }
      results[at] = await result;
    }
  };
  const begin = (): void => void lanes.push(run().catch((error: unknown) => void errors.push(error)));
  begin();
  for (const lane of lanes) await lane;
  share.release();
  if (errors.length > 0) throw errors[0];
  return results;
}
