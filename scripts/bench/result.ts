/** The results of the benchmark. */

import type { Figures } from "./statistics.ts";

export type Unit = "a second" | "ms";

/** A figure of durable-raft, and what it is compared with. */
export interface Comparison {
  /** Names the row in docs/internals/benchmarks.md, where later runs look it up. */
  readonly name: string;
  readonly unit: Unit;
  readonly value: number;
  readonly base?: { readonly name: string; readonly value: number };
}

/** The figures of one contestant under one load. */
export interface Cell {
  readonly load: string;
  readonly contestant: string;
  readonly figures: Figures;
}

/** What a section of the benchmark has measured. */
export interface SectionResult {
  readonly comparisons?: readonly Comparison[];
  readonly cells?: readonly Cell[];
}

export interface Run {
  readonly command: string;
  readonly machine: string;
  /** Of workerd and etcd. */
  readonly versions: Readonly<Record<string, string>>;
  readonly sections: Readonly<Record<string, SectionResult>>;
}

/** The quotient of a comparison. Null without a base. */
export function ratioOf({ value, base }: Comparison): number | null {
  return base === undefined ? null : value / base.value;
}
