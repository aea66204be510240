/** Summarizes the samples of one load. */

import type { Sample } from "./load.ts";

export interface Figures {
  /** The median of the rounds' rates, so that a disturbance during one round does not count. */
  readonly perSecond: number;
  readonly medianMs: number;
  readonly p99Ms: number;
  readonly refusedPerSecond: number;
  /** 0 without refusals. */
  readonly refusedP99Ms: number;
  readonly failures: number;
  readonly generatorLoad: number;
  /** Processor time of the server for each success; null where it is unknown. */
  readonly processorMs: number | null;
  /** The rate of each round, which shows how steady the machine was. */
  readonly rounds: readonly number[];
}

export function summarize(samples: readonly Sample[]): Figures {
  const latenciesMs = samples.flatMap((sample) => sample.latenciesMs);
  const refusedMs = samples.flatMap((sample) => sample.refusedMs);
  const rounds = samples.map((sample) => sample.perSecond);
  const durationMs = sum(samples.map((sample) => sample.durationMs));
  const processorMs = sum(samples.map((sample) => sample.serverMs)) / latenciesMs.length;
  return {
    perSecond: quantile(rounds, 0.5),
    medianMs: quantile(latenciesMs, 0.5),
    p99Ms: quantile(latenciesMs, 0.99),
    refusedPerSecond: (refusedMs.length / durationMs) * 1000,
    refusedP99Ms: refusedMs.length === 0 ? 0 : quantile(refusedMs, 0.99),
    failures: sum(samples.map((sample) => sample.failures)),
    generatorLoad: Math.max(...samples.map((sample) => sample.generatorLoad)),
    processorMs: Number.isFinite(processorMs) ? processorMs : null,
    rounds,
  };
}

/** Returns a quantile (nearest rank), `NaN` without values. */
export function quantile(values: readonly number[], part: number): number {
  const sorted = Float64Array.from(values).sort();
  return sorted[Math.max(0, Math.ceil(sorted.length * part) - 1)] ?? Number.NaN;
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}
