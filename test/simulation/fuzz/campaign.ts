/** Sends inputs from a seed to a target until one breaks a promise. */

import * as fc from "fast-check";
import type { FuzzTarget, Outcome } from "./fuzz-target.ts";

export interface Request {
  readonly inputs: number;
  readonly seed: number;
  /** Selects one input of the seed, as a failure printed it. */
  readonly path?: string;
  /** Called between inputs; the campaign ends when it returns false. */
  readonly goesOn?: (tally: Tally) => boolean;
}

export interface Tally {
  inputs: number;
  readonly outcomes: Record<Outcome, number>;
}

export interface Failure {
  readonly target: string;
  readonly seed: number;
  /** The number of inputs that the seed generated. */
  readonly inputs: number;
  /** Selects the shrunk input; empty if no single input caused the failure. */
  readonly path: string;
  readonly input: string;
  readonly reason: string;
}

const breathEvery = 50;

export function emptyTally(): Tally {
  return { inputs: 0, outcomes: { refused: 0, accepted: 0, undone: 0, unsent: 0 } };
}

/**
 * The first session uses the request's seed, and each further one the next number. Returns null if no promise broke.
 */
export async function fuzz(target: FuzzTarget, request: Request, tally: Tally): Promise<Failure | null> {
  const goesOn = request.goesOn ?? (() => true);
  const enough = tally.inputs + request.inputs;
  for (let { seed } = request; tally.inputs < enough && goesOn(tally); seed += 1) {
    // Inputs that no client can send do not count.
    const inputs = Math.min(enough - tally.inputs, target.inputsPerSession);
    const failure = await runSession(target, { ...request, inputs, seed, goesOn }, tally);
    // A path selects an input of this seed only.
    if (failure !== null || request.path !== undefined) return failure;
  }
  return null;
}

async function runSession(target: FuzzTarget, request: Required<Omit<Request, "path">> & Request, tally: Tally) {
  const { inputs, seed, path } = request;
  const session = await target.open();
  const take = fc.property(session.inputs, async (input) => {
    if (!request.goesOn(tally)) return;
    // Inputs that never wait would block timers and signals.
    if (tally.inputs % breathEvery === 0) await new Promise((resolve) => setImmediate(resolve));
    const outcome = await session.take(input);
    if (outcome !== "unsent") tally.inputs += 1;
    tally.outcomes[outcome] += 1;
  });
  try {
    const result = await check(take, { seed, numRuns: inputs, ...(path === undefined ? {} : { path }) });
    const told = { target: target.name, seed, inputs };
    if (result.failed) {
      const { counterexample, counterexamplePath, errorInstance } = result;
      const reason = errorInstance instanceof Error ? (errorInstance.stack ?? errorInstance.message) : "interrupted";
      return { ...told, path: counterexamplePath ?? "", input: fc.stringify(counterexample?.[0]), reason };
    }
    try {
      await session.check();
      return null;
    } catch (error) {
      return { ...told, path: "", input: "", reason: String(error) };
    }
  } finally {
    session.close();
  }
}

/** Runs a property, and returns its outcome instead of throwing. */
async function check<Inputs>(
  property: fc.Property<Inputs>,
  options: fc.Parameters<Inputs>,
): Promise<fc.RunDetails<Inputs>> {
  const { promise, resolve } = Promise.withResolvers<fc.RunDetails<Inputs>>();
  await fc.assert(property, { ...options, noDefaultPlugins: true, plugins: [() => ({ onAllRunsComplete: resolve })] });
  return await promise;
}
