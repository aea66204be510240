/** Removes steps from a failed run, as long as the same promise is broken. */

import { Breach } from "./breach.ts";
import type { Plot } from "./plot.ts";
import { run, type RunResult } from "./run.ts";

/** Returns the shortest run that was found while `mayContinue` is true. */
export async function shrink(failed: RunResult, mayContinue: () => boolean): Promise<RunResult> {
  let shortest = failed;
  for (let at = failed.plot.length - 1; at >= 0 && mayContinue(); at -= 1) {
    const plot: Plot = shortest.plot.toSpliced(at, 1);
    const result = await run(failed.seed, { plot });
    if (isSame(result.failure, failed.failure)) shortest = result;
  }
  return shortest;
}

function isSame(one: Error | null, other: Error | null): boolean {
  if (one instanceof Breach && other instanceof Breach) return one.promised === other.promised;
  return one !== null && one.message === other?.message;
}
