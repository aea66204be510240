/** The results of the benchmark, as its JSON file has them. */

import type { Figures } from "./statistics.ts";

export type Unit = "a second" | "ms" | "MB/s";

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

/** The figures of durable-raft at one size, relative to a plain object under the same load in the same rounds. */
export interface GrowthPoint {
  /** What grows, such as `keys`. */
  readonly dimension: string;
  readonly size: number;
  readonly writes: RelativeFigures;
  readonly reads: RelativeFigures;
  /** The resident memory of workerd with all nodes. */
  readonly memoryBytes: number;
}

export interface RelativeFigures {
  readonly perSecond: number;
  readonly medianMs: number;
  /** The rate as a share of the plain object's. */
  readonly ofPlain: number;
  /** Processor time of workerd for each request; null where it is unknown. */
  readonly processorMs: number | null;
}

/** Many groups slow down the plain object too, because it shares their thread. A share of its rate then says nothing. */
export function isComparable({ dimension }: Pick<GrowthPoint, "dimension">): boolean {
  return dimension !== "groups";
}

/** What a section of the benchmark has measured. */
export interface SectionResult {
  readonly comparisons?: readonly Comparison[];
  readonly cells?: readonly Cell[];
  readonly growth?: readonly GrowthPoint[];
}

export interface Run {
  readonly date: string;
  readonly command: string;
  readonly machine: string;
  /** Of the project, Node.js, workerd and the rivals. */
  readonly versions: Readonly<Record<string, string>>;
  readonly sections: Readonly<Record<string, SectionResult>>;
}

/** The quotient of a comparison. Null without a base. */
export function ratioOf({ value, base }: Comparison): number | null {
  return base === undefined ? null : value / base.value;
}
