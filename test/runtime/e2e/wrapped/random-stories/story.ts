/** Draws the steps in the life of a room. */

import { Random } from "../../../../simulation/core/random.ts";
import { distantMs } from "./members.ts";
import { type Code, drawRace } from "./race.ts";

export const nodes = ["n1", "n2", "n3"] as const;

type Write =
  | { readonly kind: "put"; readonly key: string; readonly value: number }
  | { readonly kind: "setAlarm"; readonly timeMs: number }
  | { readonly kind: "deleteAlarm" | "deleteAll" };

/** The work of a method or a message handler. */
export type Action =
  | Write
  | { readonly kind: "broadcast"; readonly text: string; readonly tag: string }
  | { readonly kind: "throw" | "abort"; readonly after: Action };

/** An upload, and the kind of body with which the room responds. */
export interface Exchange {
  readonly length: number;
  readonly body: "bytes" | "gzip" | "buffers";
}

/**
 * `client` counts around those that are connected at the time. A step without a client does nothing.
 * `names` count around those of the library's own commands.
 */
export type Step =
  | { readonly kind: "join"; readonly tag: string }
  | { readonly kind: "call"; readonly action: Action }
  | { readonly kind: "send"; readonly client: number; readonly action: Action }
  | { readonly kind: "leave" | "drop" | "kick" | "ping" | "loseNodeOf"; readonly client: number }
  | { readonly kind: "listen"; readonly during: Step }
  | { readonly kind: "upload"; readonly exchange: Exchange }
  | { readonly kind: "giveUp" | "reach" | "abandonedAlarm" }
  | { readonly kind: "race"; readonly calls: readonly Code[] }
  | { readonly kind: "byName"; readonly names: readonly number[]; readonly consistency: "linearizable" | "stale" }
  | { readonly kind: "lostResponse"; readonly length: number; readonly others: number }
  | { readonly kind: "overtake"; readonly value: number }
  | { readonly kind: "alarm" | "failingAlarm" | "wakingAlarm" }
  | { readonly kind: "backUp" | "restore" | "hibernate" | "loseLeader" | "returnNode" };

const tags = ["red", "blue"];

/** Draws the chapters of a story, each with the steps between two deploys. */
export function* drawChapters(seed: number): Generator<Step[], never> {
  const [random, forRaces] = [new Random(seed), new Random(seed, "races")];
  const forStubs = new Random(seed, "stubs");
  for (;;) {
    const steps = withRaces(forRaces, drawChapter(random));
    yield [...steps, ...drawUsesOfStub(forStubs)];
  }
}

/** The results of 80 other calls, with 60,000 characters each, are more than a node keeps in memory. */
function drawUsesOfStub(random: Random): Step[] {
  const names = Array.from({ length: 8 }, () => random.below(1000));
  const length = random.pick([10, 60_000, 70_000, 500_000]);
  return [
    { kind: "byName", names, consistency: random.pick(["linearizable", "stale"] as const) },
    { kind: "lostResponse", length, others: length === 60_000 ? 80 : 0 },
  ];
}

/** A race comes before each loss, so that the next leader must have its rows, and one comes at the end, so that this leader runs one. */
function withRaces(random: Random, steps: readonly Step[]): Step[] {
  const race = (): Step => ({ kind: "race", calls: drawRace(random) });
  const isLoss = ({ kind }: Step): boolean => ["loseLeader", "loseNodeOf", "overtake"].includes(kind);
  const last = random.pick<Step>([{ kind: "abandonedAlarm" }, { kind: "reach" }, race()]);
  return [...steps.flatMap((step) => (isLoss(step) ? [race(), race(), step] : [step])), race(), last];
}

/** Few steps take seconds, so that the chapters of all stories end at about the same time. */
function drawChapter(random: Random): Step[] {
  const some = (): Step[] => [drawOrdinary, drawJoin, drawOrdinary, drawOrdinary, drawJoin].map((draw) => draw(random));
  const faults = random.shuffle([drawEnding(random), drawRest(random), drawLoss(random)]);
  const opening: Step[] = [drawJoin(random), { kind: "call", action: drawWrite(random) }, { kind: "backUp" }];
  const steps = [...opening, ...faults.flatMap((fault) => [...some(), fault]), ...some()];
  return steps.map((step) => withWaitingCode(random, step)).flatMap((step) => [step, ...drawRequests(random)]);
}

function drawRequests(random: Random): Step[] {
  if (!random.chance(0.08)) return [];
  const body = random.pick(["bytes", "gzip", "buffers", null] as const);
  return [
    body === null ? { kind: "giveUp" } : { kind: "upload", exchange: { length: random.pick([1, 1000, 70_000]), body } },
  ];
}

/** Lets code of the room wait during some steps, most often during those that end its instance. */
function withWaitingCode(random: Random, step: Step): Step {
  if (step.kind === "loseLeader" && random.chance(0.5)) return { kind: "overtake", value: 1000 + random.below(1000) };
  if (step.kind !== "restore" && !("action" in step)) return step;
  const isEnding = !("action" in step) || step.action.kind === "abort";
  return random.chance(isEnding ? 0.7 : 0.1) ? { kind: "listen", during: step } : step;
}

function drawJoin(random: Random): Step {
  return { kind: "join", tag: random.pick(tags) };
}

function drawOrdinary(random: Random): Step {
  const client = random.below(60);
  const broadcast = { kind: "broadcast", text: `news ${random.below(1000)}`, tag: random.pick(tags) } as const;
  const action = random.pick([drawWrite(random), broadcast]);
  return random.pick<Step>([
    drawJoin(random),
    { kind: "call", action: random.pick<Action>([action, { kind: "throw", after: action }]) },
    { kind: "send", client, action },
    { kind: "leave", client },
    { kind: random.pick(["drop", "kick", "ping"] as const), client },
    { kind: random.pick(["alarm", "backUp", "returnNode"] as const) },
  ]);
}

function drawWrite(random: Random): Write {
  return random.pick<Write>([
    { kind: "put", key: random.pick(["board", "score"]), value: random.below(1000) },
    { kind: "setAlarm", timeMs: distantMs + random.below(1000) },
    { kind: "deleteAlarm" },
    { kind: "deleteAll" },
  ]);
}

function drawEnding(random: Random): Step {
  const action = { kind: "abort", after: drawWrite(random) } as const;
  return random.pick<Step>([{ kind: "restore" }, { kind: "call", action }, { kind: "send", client: 0, action }]);
}

function drawRest(random: Random): Step {
  return { kind: random.pick(["hibernate", "wakingAlarm", "failingAlarm"] as const) };
}

function drawLoss(random: Random): Step {
  return random.pick<Step>([{ kind: "loseLeader" }, { kind: "loseNodeOf", client: random.below(60) }]);
}
