/** Runs the many calls of one request side by side, as far as the isolate has memory for them. */

import { isolate } from "./memory.ts";

/** Two open calls. */
const laneBytes = 16 * 1024;
/** The rest is for reports, which can't do with less. */
const maxLoad = 0.25;
/** The platform can end a request without running its `finally`. */
const maxReservedMs = 60_000;

interface LaneOptions {
  readonly maxLanes?: number;
  /** What an item takes beyond two short calls. */
  readonly extraBytes?: number | undefined;
}

/**
 * Returns the results in the order of the items. The request's own slot covers one item at a time, so nothing waits for memory.
 * After an error no further item begins.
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
