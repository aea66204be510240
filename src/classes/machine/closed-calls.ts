/**
 * Refuses calls on a node that `RAFT_MAINTENANCE` has closed.
 *
 * The stubs check that variable themselves. But a calling Worker can keep its earlier variables for minutes after a
 * deploy, so the leader checks each command and query too.
 */

import { closedObjectError } from "../../group/base/maintenance.ts";
import type { ReplicatedClass } from "../base/replicated-class.ts";
import { indexMethod } from "../calls/id-index.ts";
import { nameMethod } from "../calls/ids.ts";
import { type Call, encodeResult } from "../codec/call-codec.ts";
import { residenceMethod } from "../transfer/residence.ts";
import { importMethod } from "../transfer/table-import.ts";

/** Returns the encoded result of a call that may not run; otherwise null. The calls of a restore run no code of the class, and pass. */
export function refusalIfClosed({ isClosed }: ReplicatedClass, { method }: Call): Uint8Array | null {
  if (isClosed?.() !== true || [importMethod, residenceMethod, nameMethod, indexMethod].includes(method)) return null;
  return encodeResult({ kind: "threw", error: closedObjectError() }, "");
}
