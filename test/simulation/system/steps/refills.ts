/** Clients that clear some keys and fill them again, in a batch or over a stream, and repeat the whole sequence. */

import type { Random } from "../../core/random.ts";
import { writeAll } from "../../../harness/stream-writer.ts";
import { Breach } from "../breach.ts";
import type { Client } from "../client.ts";
import type { Json } from "../record.ts";
import type { SimulatedSystem } from "../simulated-system.ts";
import { ask, begin, type StepKind } from "./step-kind.ts";

/** A line, and a part of the answer that it gets if the sequence runs once and in its order. */
type Line = readonly [operation: object, answer: string];

/** Sends all lines, and returns the answers that have arrived. */
type Send = (lines: readonly object[]) => Promise<readonly Json[]>;

/** All lines before the put have no effect. Each would have one, or another answer, after it. */
function linesFor(key: string, random: Random): readonly Line[] {
  const idle: readonly Line[] = [
    [{ delete: { prefix: key } }, '"deleted":0'],
    // oxlint-disable-next-line unicorn/no-thenable -- the field of a transaction
    [{ txn: { if: [{ key, exists: true }], then: [{ delete: { key } }] } }, '"succeeded":false'],
    [{ put: { key, value: "stale", keep_lease: true } }, '"code":"key_not_found"'],
    [{ get: { key } }, '"count":0'],
  ];
  const before = Array.from({ length: 1 + random.below(4) }, () => random.pick(idle));
  return [...before, [{ put: { key, value: "filled" } }, '"created":true'], [{ get: { key } }, '"value":"filled"']];
}

async function refill(system: SimulatedSystem, random: Random, client: Client, send: Send): Promise<void> {
  // No key may be a prefix of another client's.
  const key = `refill-${system.mark()}.`;
  const lines = linesFor(key, random);
  // The client acts as if each response were lost, besides those that the faults lose.
  for (let left = 2 + random.below(2); left > 0; left -= 1) {
    const answers = await send(lines.map(([operation]) => operation));
    const isFilled = answers.at(lines.length - 2)?.["put"] !== undefined;
    for (const [at, answer] of answers.entries()) {
      const [text, expected] = [JSON.stringify(answer), lines[at]?.[1] ?? ""];
      const isOpen = answer["error"] !== undefined || (at === lines.length - 1 && !isFilled);
      if (isOpen || text.includes(expected)) continue;
      system.timeline.fail(
        new Breach("once means once", `${client.name} is told ${text} for line ${at + 1} of ${key}`),
      );
    }
  }
}

async function refillInBatch(system: SimulatedSystem, random: Random): Promise<void> {
  const client = system.newClient(random);
  const headers = { "idempotency-key": system.mark() };
  await refill(system, random, client, async (lines) => {
    const body = lines.map((line) => JSON.stringify(line)).join("\n");
    const reply = await ask(client, random, { kind: "other" }, "POST", "batch", { body, headers });
    if (reply?.status !== 200) return [];
    return reply.text
      .trim()
      .split("\n")
      .map((text) => JSON.parse(text) as Json);
  });
}

async function refillOverStream(system: SimulatedSystem, random: Random): Promise<void> {
  const client = system.newClient(random);
  const session = (await ask(client, random, { kind: "other" }, "POST", "sessions"))?.body["id"];
  if (typeof session !== "string") return;
  const untilMs = system.timeline.nowMs + 40_000;
  await refill(system, random, client, async (lines) => {
    const answers: Json[] = [];
    const commands = lines.map((line, id) => JSON.stringify({ id, ...line }));
    const perMessage = random.pick([1, 2, 10]);
    await writeAll(commands, true, {
      open: () => client.openSocket(`stream?timeout=3s&session=${session}`),
      perMessage,
      inFlight: random.pick([perMessage, 100]),
      patienceMs: 15_000,
      pauseMs: 50,
      isOver: () => system.timeline.nowMs > untilMs,
      onAnswer: (answer) => void answers.push(answer),
    });
    return answers;
  });
}

/** The faults that follow a step strike while its client is sending. */
function underWay(work: (system: SimulatedSystem, random: Random) => Promise<void>): StepKind["act"] {
  return (system, random) => {
    const isOver = begin(work(system, random));
    const untilMs = system.timeline.nowMs + random.pick([0, 5, 20, 100, 5000]);
    return () => isOver() || system.timeline.nowMs >= untilMs;
  };
}

/** These have a weight of 0, because only `drawRefillPlot` uses them. */
export const refillSteps: readonly StepKind[] = [
  { name: "refill-batch", phase: "time", weight: 0, act: underWay(refillInBatch) },
  { name: "refill-stream", phase: "time", weight: 0, act: underWay(refillOverStream) },
];
