/** Clients that write over streams of commands, and continue when their stream ends. */

import type { Random } from "../../core/random.ts";
import { UnknownOutcomeError, writeAll } from "../../../harness/stream-writer.ts";
import type { Client } from "../client.ts";
import type { SimulatedSystem } from "../simulated-system.ts";
import { refillSteps } from "./refills.ts";
import { ask, begin, type StepKind } from "./step-kind.ts";

/** Puts one value after another to a key that no other request uses. */
export interface StreamedPuts {
  readonly client: string;
  readonly key: string;
  readonly count: number;
  /** The answers in the order of the commands. */
  readonly answers: { readonly id: unknown; readonly revision: unknown; readonly version: unknown }[];
  /** Whether the client is still writing. */
  open: boolean;
  /** Why the client has stopped early. */
  failure: string | null;
}

const longestMs = 40_000;

export const streamSteps: readonly StepKind[] = [
  {
    name: "stream",
    phase: "reliance",
    weight: 1,
    act(system, random) {
      const isOver = begin(putAll(system, random));
      const own = system.streams.length;
      // Faults that follow strike while the client is writing.
      const isUnderWay = ({ answers, count }: StreamedPuts): boolean => answers.length > count / 4;
      return () => isOver() || system.streams.slice(own).some(isUnderWay);
    },
  },
  ...refillSteps,
];

async function putAll(system: SimulatedSystem, random: Random): Promise<void> {
  const client = system.newClient(random);
  const session = random.chance(0.6) ? await openSession(client, random) : null;
  if (session === undefined) return;
  const key = `stream-${system.mark()}`;
  const count = random.pick([40, 200, 1000]);
  const puts: StreamedPuts = { client: client.name, key, count, answers: [], open: true, failure: null };
  system.streams.push(puts);
  const commands = Array.from({ length: count }, (_, id) => JSON.stringify({ id, put: { key, value: String(id) } }));
  const untilMs = system.timeline.nowMs + longestMs;
  const written = writeAll(commands, session !== null, {
    open: () => client.openSocket(`stream?timeout=3s${session === null ? "" : `&session=${session}`}`),
    perMessage: random.pick([1, 5, 20]),
    inFlight: 100,
    patienceMs: 15_000,
    pauseMs: 50,
    isOver: () => system.timeline.nowMs > untilMs,
    onAnswer: ({ id, revision, put, error }, command) => {
      if (error !== undefined) puts.failure ??= JSON.stringify(error);
      puts.answers[command] = { id, revision, version: (put as { version?: unknown } | undefined)?.version };
    },
  });
  await written.catch((error: unknown) => {
    // Without a session the client must not repeat commands whose outcome is unknown.
    if (!(error instanceof UnknownOutcomeError)) puts.failure ??= String(error);
  });
  puts.open = false;
}

/** Undefined if the client does not know its id. */
async function openSession(client: Client, random: Random): Promise<string | undefined> {
  const opened = await ask(client, random, { kind: "other" }, "POST", "sessions");
  const id = opened?.body["id"];
  return typeof id === "string" ? id : undefined;
}
