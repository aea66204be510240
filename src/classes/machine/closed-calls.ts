/**
 * Refuses calls while maintenance or a restore has closed the object.
 *
 * The stubs check `RAFT_MAINTENANCE` themselves. But a calling Worker can keep its earlier variables for minutes after
 * a deploy, so the leader checks each command and query too.
 */

import { closedObjectError } from "../../group/base/maintenance.ts";
import type { ReplicatedClass } from "../base/replicated-class.ts";
import { indexMethod } from "../calls/id-index.ts";
import { nameMethod } from "../calls/ids.ts";
import {
  asNeedingDeploy,
  type Call,
  decodeResult,
  encodeResult,
  hasReturned,
  isLibraryMethod,
} from "../codec/call-codec.ts";
import { residenceMethod } from "../transfer/residence.ts";
import { heldText } from "../transfer/restore-hold.ts";
import { halfRestoredText, importMethod } from "../transfer/table-import.ts";
import type { CommandRecord } from "./log-record.ts";

/** Returns the encoded result of a call that may not run; otherwise null. The calls of a restore run no code of the class, and pass. */
export function refusalIfClosed({ isClosed }: ReplicatedClass, { method }: Call): Uint8Array | null {
  if (isClosed?.() !== true || [importMethod, residenceMethod, nameMethod, indexMethod].includes(method)) return null;
  return encodeResult({ kind: "threw", error: closedObjectError() }, "");
}

/**
 * Returns the outcome of a call. If a restore has refused the call, the outcome is not stored, because an effect of
 * another object repeats its call with the same id. A wrapped class keeps the refusal, because its method may have
 * stored or sent something before.
 */
export function withoutKeptRefusal<Outcome extends Pick<CommandRecord, "result" | "kept">>(
  { isWrapped }: ReplicatedClass,
  { method }: Call,
  outcome: Outcome,
): Outcome {
  if (hasReturned(outcome.result) || isWrapped === true || isLibraryMethod(method)) return outcome;
  const result = decodeResult(outcome.result);
  if (result.kind !== "threw" || !(result.error instanceof Error)) return outcome;
  if (result.error.message !== heldText && result.error.message !== halfRestoredText) return outcome;
  return { ...outcome, kept: null, result: encodeResult({ kind: "threw", error: asNeedingDeploy(result.error) }, "") };
}
