/** Runs one seed after another until a promise is broken, and prints the failure. */

import { writesNextFormats } from "../../../src/support/bytes/next-formats.ts";
import { Breach } from "./breach.ts";
import { knownSeeds } from "./known-seeds.ts";
import type { Mutant } from "./mutants.ts";
import { formatPlot, parsePlot } from "./plot.ts";
import { shrink } from "./shrink.ts";
import { drawPlotOf, run, type RunOptions, type RunResult } from "./run.ts";

export interface Search {
  readonly first: number;
  readonly seeds: number;
  readonly minutes: number;
  /** The steps of every run, whose missing numbers come from the seed. Null for the seed's own steps. */
  readonly plot: string | null;
  /** Whether all seeds run under the rules of Cloudflare's network, and not only some. */
  readonly network: boolean;
  readonly trace: boolean;
  readonly print: (line: string) => void;
}

/** Returns whether a promise was broken. */
export async function search({ first, seeds, minutes, plot, network, trace, print }: Search): Promise<boolean> {
  const startedAtMs = performance.now();
  const options: RunOptions = {
    ...(trace && {
      listener: (atMs, actor, what) => print(`${atMs.toFixed(1).padStart(10)}  ${actor.padEnd(14)} ${what}`),
    }),
  };
  let [runs, events] = [0, 0];
  let failed: RunResult | null = null;
  while (failed === null && runs < seeds && performance.now() - startedAtMs < minutes * 60_000) {
    const seed = first + runs;
    const result = await run(seed, {
      ...options,
      plot: plot === null ? drawPlotOf(seed, network ? 1 : undefined) : parsePlot(plot, seed),
    });
    runs += 1;
    events += result.events;
    if (result.failure !== null) failed = result;
  }
  const seconds = (performance.now() - startedAtMs) / 1000;
  print(`${runs} seeds, ${events} events, ${Math.round(events / seconds)} a second`);
  if (failed !== null) {
    print(describeFailure(failed));
    const untilMs = performance.now() + longestShrinkMs;
    const shortest = trace ? failed : await shrink(failed, () => performance.now() < untilMs);
    if (shortest.plot.length < failed.plot.length) print(`\nwith fewer steps:\n${describeFailure(shortest)}`);
  }
  return failed !== null;
}

/**
 * Returns a function that runs one seed, and returns the promise that it has broken if that counts for the mutant.
 *
 * @param isFree whether the seeds draw the steps, instead of the mutant's `shape`
 */
export function trialOf({ breaks, shape }: Mutant, isFree = false): (seed: number) => Promise<string | null> {
  return async (seed) => {
    const { failure } = await run(seed, isFree ? {} : { plot: parsePlot(shape, seed) });
    return failure instanceof Breach && (breaks ?? failure.promised) === failure.promised ? failure.promised : null;
  };
}

/** Repeats the runs that have broken a promise before. Returns whether one still does. */
export async function playKnown(print: Search["print"]): Promise<boolean> {
  let isBroken = false;
  for (const { seed, plot, says } of knownSeeds) {
    const { failure } = await run(seed, { plot: parsePlot(plot, seed) });
    isBroken ||= failure !== null;
    print(`${failure === null ? "kept  " : "broken"} ${seed}: ${says}`);
  }
  return isBroken;
}

const longestShrinkMs = 30_000;

function describeFailure({ seed, plot, failure }: RunResult): string {
  return [
    failure?.message,
    `replay: npm run simulate -- system --seed ${seed}${writesNextFormats() ? " --next" : ""} --plot "${formatPlot(plot)}" --trace`,
  ].join("\n");
}
