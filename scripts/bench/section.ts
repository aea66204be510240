/** The type of a section of the benchmark. */

import type { SectionResult } from "./result.ts";
import type { RoundSettings } from "./rounds.ts";

export interface Settings extends RoundSettings {
  /** Multiplies the runs in virtual time; at most 1. */
  readonly scale: number;
}

/** A part of the benchmark that starts what it needs. At the default settings it takes less than two minutes. */
export interface Section {
  readonly name: string;
  readonly measure: (settings: Settings) => Promise<SectionResult>;
}
