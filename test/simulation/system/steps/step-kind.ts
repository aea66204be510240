/** The contract of a kind of steps: one action of a client or an operator, or one fault. */

import type { Random } from "../../core/random.ts";
import type { Client, Sent } from "../client.ts";
import type { Intent, Reply } from "../record.ts";
import type { Settings } from "../settings.ts";
import type { SimulatedSystem } from "../simulated-system.ts";

/** Whether the step has ended. The next one may begin earlier. */
export type Done = () => boolean;

/** The phase of a plot to which a kind of steps belongs. */
export type Phase =
  /** Clients begin to rely on the result. */
  | "reliance"
  /** May change the result that others rely on. */
  | "change"
  | "fault"
  | "time";

export interface StepKind {
  readonly name: string;
  readonly phase: Phase;
  /** The relative frequency within its phase. */
  readonly weight: number;
  /** How long the next step waits for this one at most. Missing: some seconds. */
  readonly patienceMs?: number;
  /** Changes the settings of the run, wherever the step is in its plot. */
  adjust?(settings: Settings, random: Random): Settings;
  /** Changes the deployment before its first request, wherever the step is in its plot. */
  prepare?(system: SimulatedSystem, random: Random): Promise<void> | void;
  /** Begins a step, whose details are drawn from `random`. */
  act(system: SimulatedSystem, random: Random): Done;
}

export const atOnce: Done = () => true;

/** Begins work that takes virtual time. */
export function begin(work: Promise<unknown>): Done {
  let over = false;
  const end = (): void => void (over = true);
  work.then(end, end);
  return () => over;
}

/** A transaction without compares, as JSON. */
export function txnJson(operations: readonly object[]): string {
  return `{"then":${JSON.stringify(operations)}}`;
}

/** Sends one request of a new client. */
export function send(
  system: SimulatedSystem,
  random: Random,
  intent: Intent,
  method: string,
  path: string,
  sent: Sent = {},
): Done {
  return begin(ask(system.newClient(random), random, intent, method, path, sent));
}

/** Sends a request with a random timeout. */
export function ask(
  client: Client,
  random: Random,
  intent: Intent,
  method: string,
  path: string,
  sent: Sent = {},
): Promise<Reply | null> {
  const timeout = `timeout=${random.pick(["1s", "3s", "10s"])}`;
  return client.ask(intent, method, path + (path.includes("?") ? "&" : "?") + timeout, sent);
}
