/** Draws plots in which clients repeat sequences, while answers are lost and leaders change. */

import type { Random } from "../core/random.ts";
import { parsePlot, type Plot } from "./plot.ts";

const faults = ["lose-answer", "lose-answer", "delay-request", "ambush", "crash", "replace", "cut-off", "heal", "rest"];

export function drawRefillPlot(random: Random): Plot {
  const some = (): string[] => Array.from({ length: random.below(3) }, () => random.pick(faults));
  const refill = (): string[] => [...some(), random.pick(["refill-batch", "refill-stream"]), ...some()];
  const names = Array.from({ length: 1 + random.below(4) }, refill).flat();
  return parsePlot(names.join(" "), random.below(1_000_000));
}
