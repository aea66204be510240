/** Draws plots in which programs use the shipped client, while messages are lost and nodes, links and isolates fail. */

import type { Random } from "../core/random.ts";
import { parsePlot, type Plot } from "./plot.ts";
import { callSteps } from "./steps/calls.ts";

/** These wait for a later message. */
const traps = ["lose-answer", "lose-answer", "lose-request", "delay-request", "ambush", "ambush"];
const ofNodes = ["crash", "replace", "take-down", "wipe", "delay-alarms", "transfer", "renew", "end-isolate"];
const ofLinks = ["cut-off", "cut-off", "cut-line", "black-out", "split", "other-side"];

/** There is no forced recovery, because it may lose what the calls were promised. */
export function drawCallPlot(random: Random): Plot {
  const some = (least: number, most: number, ...kinds: readonly (readonly string[])[]): string[] =>
    Array.from({ length: least + random.below(most - least + 1) }, () => random.pick(random.pick(kinds)));
  const methods = random.shuffle(callSteps.map(({ name }) => name)).slice(0, 2 + random.below(3));
  const names = methods.flatMap((method) => [
    ...some(0, 1, traps),
    method,
    ...some(1, 2, traps, ofNodes, ofLinks),
    ...some(0, 1, ["pause"]),
    ...some(0, 1, ["heal"]),
  ]);
  return parsePlot([...some(0, 1, ["rest"]), ...names].join(" "), random.below(1_000_000));
}
