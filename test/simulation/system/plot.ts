/** The plot of a run: a few steps, each with a number that determines its details. */

import { Random } from "../core/random.ts";
import type { Settings } from "./settings.ts";
import type { SimulatedSystem } from "./simulated-system.ts";
import { callSteps } from "./steps/calls.ts";
import { compactionSteps } from "./steps/compaction.ts";
import { diskSteps } from "./steps/disks.ts";
import { faultSteps } from "./steps/faults.ts";
import { groupSteps } from "./steps/groups.ts";
import { keySteps } from "./steps/keys.ts";
import { limitSteps } from "./steps/limits.ts";
import { memberSteps } from "./steps/members.ts";
import { placeSteps } from "./steps/places.ts";
import { platformSteps } from "./steps/platform.ts";
import { recreationSteps } from "./steps/recreation.ts";
import { repairSteps } from "./steps/repair.ts";
import { streamSteps } from "./steps/streams.ts";
import { timeSteps } from "./steps/time.ts";
import { atOnce, type Phase, type StepKind } from "./steps/step-kind.ts";

export interface Step {
  readonly kind: StepKind;
  readonly choice: number;
}

export type Plot = readonly Step[];

const slowCommits: StepKind = {
  name: "slow-commits",
  phase: "time",
  weight: 0,
  adjust: (settings, random) => ({ ...settings, commitMs: random.pick([1, 5, 10]) }),
  act: () => atOnce,
};

const stepKinds: readonly StepKind[] = [
  ...keySteps,
  ...placeSteps,
  ...memberSteps,
  ...faultSteps,
  ...timeSteps,
  ...diskSteps,
  ...streamSteps,
  ...groupSteps,
  ...recreationSteps,
  ...limitSteps,
  ...compactionSteps,
  ...platformSteps,
  ...repairSteps,
  ...callSteps,
  slowCommits,
];
const choices = 10_000;

/**
 * Draws few kinds of steps, in an order in which they affect each other: clients begin to rely on something, the group
 * becomes quiescent, a fault occurs, clients continue, all faults end. With all kinds of steps, a run seldom has two that
 * interact.
 */
export function drawPlot(random: Random): Plot {
  const chosen = stepKinds.filter(({ phase }) => phase === "time" || random.chance(0.4));
  const draw = (phase: Phase): Step[] => drawStep(random, chosen, phase);
  const some = (phase: Phase, most: number): Step[] =>
    Array.from({ length: 1 + random.below(most) }, () => draw(phase)).flat();
  const maybe = (name: string, probability: number): Step[] =>
    random.chance(probability) ? [stepOf(name, random.below(choices))] : [];
  const act = (): Step[] => [
    ...maybe("rest", 0.5),
    ...some("fault", 2),
    ...maybe("rest", 0.2),
    ...some("change", 3),
    ...maybe("rest", 0.4),
    ...maybe("heal", 0.5),
    ...some("change", 2),
  ];
  return [...some("reliance", 3), ...act(), ...(random.chance(0.4) ? act() : [])];
}

/**
 * Draws steps that fill small disks while nodes fail. There are no watches, because a full store deletes its history.
 */
export function drawDiskPlot(random: Random): Plot {
  const steps = ["fill", "fill", "overwrite", "empty", "empty", "put", "claim", "count", "get", "delete"];
  // Short commands that add much, at once or later.
  const growing = ["fill-keys", "copy-values", "empty-prefix"];
  if (random.chance(0.5)) steps.push(...growing, ...growing);
  const faults = ["crash", "cut-off", "lose-answer", "delay-request", "ambush", "replace", "heal", "rest"];
  const names = Array.from({ length: 4 + random.below(6) }, () => random.pick(random.chance(0.7) ? steps : faults));
  return ["first-put", "small-disks", random.pick(["fill", "fill", "fill-keys"]), ...names].map((name) =>
    stepOf(name, random.below(choices)),
  );
}

/** Draws steps that delete a second group, and use, recover or create it at the same time. */
export function drawGroupPlot(random: Random): Plot {
  const requests = ["put", "put", "delete", "delete", "recreate", "recover"];
  const faults = ["tenant-cut", "tenant-cut", "tenant-crash", "lose-answer", "delay-request", "heal", "rest", "pause"];
  const names = Array.from({ length: 4 + random.below(8) }, () =>
    random.chance(0.6) ? `tenant-${random.pick(requests)}` : random.pick(faults),
  );
  return ["tenant-put", ...names].map((name) => stepOf(name, random.below(choices)));
}

/** Draws steps that create a deleted group again, while nodes, calls and isolates fail and clients write. */
export function drawRecreationPlot(random: Random): Plot {
  const faults = ["tenant-late", "tenant-late", "tenant-cut", "tenant-down", "tenant-crash", "end-isolate", "heal"];
  const requests = ["tenant-keep", "tenant-keep", "tenant-keep", "tenant-recreate", "tenant-delete", "pause"];
  const some = (names: readonly string[]): string[] =>
    Array.from({ length: random.below(3) }, () => random.pick(names));
  const attempts = Array.from({ length: 1 + random.below(3) }, () => [
    ...some(faults),
    "tenant-recreate",
    ...some(requests),
  ]);
  const names = ["tenant-put", ...(random.chance(0.2) ? some(faults) : []), "tenant-delete", ...attempts.flat()];
  return names.map((name) => stepOf(name, random.below(choices)));
}

/** Draws steps that meet lowered limits of the store, on nodes that restart and so merge their keys at different times. */
export function drawLimitPlot(random: Random): Plot {
  const steps = ["put-many", "put-many", "read-past", "read-sorted", "delete-many", "watch", "overtake-watch"];
  const faults = ["crash", "crash", "replace", "cut-off", "ambush", "heal", "rest"];
  const names = Array.from({ length: 4 + random.below(6) }, () => random.pick(random.chance(0.7) ? steps : faults));
  return ["low-limits", "put-many", ...names].map((name) => stepOf(name, random.below(choices)));
}

/** Draws stories of a group whose nodes are far apart, between requests, faults and lagging clocks. */
export function drawPlatformPlot(random: Random): Plot {
  const settings = [`${random.pick(["five", "seven", "nine"])}-voters`, "lease-reads"].filter(() => random.chance(0.5));
  const stories = ["outlive", "outlive", "read-behind", "stand-still", "hang", "hang-and-lose"];
  if (settings.length === 0) [settings[0], stories[0]] = ["slow-steps", "read-long"];
  const between = ["lag", "lag", "put", "get", "count", "watch", "crash", "replace", "cut-off", "lose-answer", "pause"];
  const names = Array.from({ length: 2 + random.below(5) }, () => random.pick(random.chance(0.4) ? stories : between));
  return ["on-network", "far", ...settings, ...names].map((name) => stepOf(name, random.below(choices)));
}

/** Lets the same steps happen under the rules of Cloudflare's network, where clocks lag before some of them. */
export function onNetwork(plot: Plot, random: Random): Plot {
  if (plot.some(({ kind }) => kind.name === "on-network")) return plot;
  const lagging = plot.flatMap((step) => (random.chance(0.1) ? [stepOf("lag", random.below(choices)), step] : [step]));
  return [stepOf("on-network", 0), ...lagging];
}

/** Lets the same steps happen while the platform refuses statements again and again. */
export function withQuotas(plot: Plot, random: Random): Plot {
  return plot.flatMap((step) => (random.chance(0.4) ? [stepOf("quota", random.below(choices)), step] : [step]));
}

/** Lets the same steps happen to a group whose numbers have 16 digits. */
export function withLargeNumbers(plot: Plot): Plot {
  return [...plot, stepOf("large-numbers", 0)];
}

/** Lets the same steps happen while writes take time to become durable, so that a restart can lose some. */
export function withSlowCommits(plot: Plot, random: Random): Plot {
  return [...plot, { kind: slowCommits, choice: random.below(choices) }];
}

/** Lets the same steps happen with the setting `keepLeader`. It comes last, because other steps set the timing. */
export function withKeptLeader(plot: Plot): Plot {
  return [...plot, stepOf("keep-leader", 0)];
}

/** The same for `quorumReads` and `repeatWrites`, with requests that depend on them after some faults. */
export function withWorldRouting(plot: Plot, random: Random): Plot {
  const request = (): Step => stepOf(random.pick(["put-and-get", "count-keyless"]), random.below(choices));
  const steps = plot.flatMap((step) =>
    step.kind.phase === "fault" && random.chance(0.5) ? [step, request()] : [step],
  );
  return [...steps, stepOf("world-routing", 0)];
}

/** Empty if no kind of this phase was chosen. */
function drawStep(random: Random, chosen: readonly StepKind[], phase: Phase): Step[] {
  const candidates = chosen.filter((kind) => kind.phase === phase);
  let left = random.next() * candidates.reduce((sum, { weight }) => sum + weight, 0);
  const kind = candidates.find(({ weight }) => (left -= weight) < 0);
  return kind === undefined ? [] : [{ kind, choice: random.below(choices) }];
}

/** The format of the command line: `put.17 rest.3 cut-off.200`. */
export function formatPlot(plot: Plot): string {
  return plot.map(({ kind, choice }) => `${kind.name}.${choice}`).join(" ");
}

/** Steps without a number get one from the seed. Throws an `Error` for an unknown step. */
export function parsePlot(text: string, seed: number): Plot {
  const random = new Random(seed, "choices");
  return text.split(/\s+/).map((part) => {
    const drawn = random.below(choices);
    const [name = "", choice = String(drawn)] = part.split(".");
    return stepOf(name, Number(choice));
  });
}

function stepOf(name: string, choice: number): Step {
  const kind = stepKinds.find((known) => known.name === name);
  if (kind === undefined) throw new Error(`there is no step ${name}`);
  return { kind, choice };
}

/** Returns the settings that the steps ask for. */
export function adjust(plot: Plot, settings: Settings): Settings {
  return plot.reduce(
    (before, { kind, choice }) => kind.adjust?.(before, new Random(choice, kind.name)) ?? before,
    settings,
  );
}

/** Sets up the deployment that the steps ask for. */
export async function prepare(plot: Plot, system: SimulatedSystem): Promise<void> {
  for (const { kind, choice } of plot) await kind.prepare?.(system, new Random(choice, kind.name));
}

/** Runs the steps in order. Some begin before the previous ones have ended. */
export async function play(plot: Plot, system: SimulatedSystem): Promise<void> {
  for (const { kind, choice } of plot) {
    system.runtime.note("plot", `${kind.name}.${choice}`);
    const done = kind.act(system, new Random(choice, kind.name));
    const patience = new Random(choice, "patience");
    const isPatient = kind.phase === "time" || patience.chance(0.7);
    await system.until(done, isPatient ? (kind.patienceMs ?? mostPatienceMs) : patience.pick([0, 5, 50]));
  }
}

const mostPatienceMs = 15_000;
