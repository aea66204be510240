/** Turns the plan of a copy into one transaction, whose result alone says what was done. */

import type { Compare, Operation, TxnOperation, TxnResult } from "../../kv/model.ts";
import { deleteOperation, keyHas, oneKey, rangeOperation, single } from "../../kv/operations.ts";
import { emptyTxn } from "../store/idempotency.ts";
import type { Copy, Plan, Step } from "./plan.ts";

export interface Tally {
  readonly copied: number;
  readonly skipped: number;
  readonly expired: number;
  /** The last source of this page. Null on the last page. */
  readonly next: Uint8Array | null;
}

/** A list of operations has at most 128, less those of the lists around it. */
const stepsPerList = 100;

/**
 * Each key has a nested transaction with its own compares. If one fails, the store refuses the whole command with
 * `future_revision`. A repeated request has only the remembered result, so that includes the key of the cursor.
 */
export function transactionOf(copy: Copy, { steps, revision, more }: Plan): TxnOperation {
  const success: Operation[] = Array.from({ length: Math.ceil(steps.length / stepsPerList) }, (_, at) => {
    const part = steps.slice(at * stepsPerList, (at + 1) * stepsPerList);
    return { ...emptyTxn, success: part.map((step) => operationOf(copy, step)) };
  });
  const last = steps.at(-1)?.source.key;
  if (more && last !== undefined) success.push(rangeOperation({ ...oneKey(last), keysOnly: true, revision }));
  return { ...emptyTxn, success };
}

function operationOf({ moves, existing, revision }: Copy, step: Step): TxnOperation {
  if (step.kind === "skipped") return emptyTxn;
  const source = oneKey(step.source.key);
  const compares: Compare[] = [];
  // Present keys are copied as they are when the command takes effect.
  if (revision === 0) compares.push(keyHas(source.key, "mod", step.source.modRevision));
  const failure = [rangeOperation({ ...source, countOnly: true, revision: Number.MAX_SAFE_INTEGER })];
  if (step.kind !== "put") return { ...single(emptyTxn), compares, failure };
  if (existing !== "replace") compares.push(keyHas(step.put.key, "create", 0));
  return { kind: "txn", compares, success: moves ? [step.put, deleteOperation(source)] : [step.put], failure };
}

export function tallyOf({ results }: TxnResult): Tally {
  const kinds = results
    .flatMap((list) => (list.kind === "txn" ? list.results : []))
    .map((step) => (step.kind === "txn" ? step.results[0]?.kind : undefined));
  const count = (wanted: (typeof kinds)[number]): number => kinds.filter((kind) => kind === wanted).length;
  const last = results.at(-1);
  const next = last?.kind === "range" ? (last.items[0]?.key ?? null) : null;
  return { copied: count("put"), skipped: count(undefined), expired: count("txn"), next };
}
