/** Draws plots in which a group loses nodes for good, while clients write, leaders fail and an operator changes the members. */

import type { Random } from "../core/random.ts";
import { parsePlot, type Plot } from "./plot.ts";

const losses = ["lose-node", "lose-region", "lose-storage"];
const requests = ["put", "put", "get", "count", "claim", "members", "transfer", "meddle"];
const faults = ["strike-step", "strike-step", "crash", "replace", "cut-off", "lose-answer", "delay-request", "ambush"];
const times = ["wait", "wait", "wait", "rest", "heal", "return"];

export function drawRepairPlot(random: Random): Plot {
  const some = (most: number, ...kinds: readonly (readonly string[])[]): string[] =>
    Array.from({ length: random.below(most + 1) }, () => random.pick(random.pick(kinds)));
  const act = (): string[] => [...some(2, faults), random.pick(losses), ...some(6, requests, faults, times, times)];
  const acts = Array.from({ length: 1 + random.below(3) }, act).flat();
  return parsePlot(["repairing", "first-put", "rest", ...acts, "settle"].join(" "), random.below(1_000_000));
}
