/** The parts of a machine that the code of a class runs on. */

import type { PartTables } from "../machine/part-tables.ts";
import type { Parts, ReplicatedClass } from "../machine/replicated-class.ts";
import type { Runner } from "../machine/steps.ts";
import type { Recorder } from "../tables/recorder.ts";
import type { Refusals } from "../machine/refusals.ts";
import type { StorageFaults } from "./storage-faults.ts";
import type { RowCapture } from "../tables/row-capture.ts";

export interface MethodsHost {
  /** Not recorded. */
  readonly sql: StorageFaults;
  readonly object: ReplicatedClass;
  readonly parts: Parts;
  readonly partTables: PartTables;
  readonly recorder: Recorder;
  readonly capture: RowCapture;
  readonly runner: Runner;
  readonly refusals: Refusals;
}
