/** The parts of a machine that the code of a class runs on. */

import type { PartTables } from "./part-tables.ts";
import type { Parts, ReplicatedClass } from "../base/replicated-class.ts";
import type { Runner } from "../base/steps.ts";
import type { WriteSetRecorder } from "../tables/write-set-recorder.ts";
import type { Refusals } from "./refusals.ts";
import type { StorageFaults } from "../sandbox/storage-faults.ts";
import type { RowCapture } from "../tables/row-capture.ts";

export interface MethodsHost {
  /** The node's database itself. Writes through this handle do not enter the record for the log. */
  readonly sql: StorageFaults;
  readonly object: ReplicatedClass;
  readonly parts: Parts;
  readonly partTables: PartTables;
  readonly recorder: WriteSetRecorder;
  readonly capture: RowCapture;
  readonly runner: Runner;
  readonly refusals: Refusals;
}
