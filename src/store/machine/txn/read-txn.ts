/** Evaluates a batch of read-only transactions as a query, without an entry in the log. */

import { keyRange } from "../../model/key-text.ts";
import type { CommandResult, OperationResult, StoreRefusal, TxnOperation, TxnResult } from "../../model/model.ts";
import type { ReadsQuery } from "../../model/query-model.ts";
import type { RangeMemory } from "../read/range.ts";
import { shownRangeSteps } from "../read/shown-range.ts";
import type { Reading } from "../read/reading.ts";
import { AnswerBudget } from "../sizes.ts";
import type { Steps } from "../steps.ts";
import { type Path, pathSteps, refuseTxn } from "./txn-path.ts";

/**
 * Returns for each transaction the result that its caller would get if it were sent as a command. All results share one
 * limit on their size. A transaction whose result does not fit is refused, and the later ones are still evaluated.
 *
 * @param memory counts the heap that the results retain while the query pauses
 */
export function* readTxns(
  reading: Reading,
  { reads, maxAnswerBytes }: ReadsQuery,
  maxBytes: number,
  memory: RangeMemory,
): Steps<CommandResult[]> {
  const results: CommandResult[] = [];
  let remaining = Math.min(maxAnswerBytes, maxBytes);
  for (const { txn, revision: asked } of reads) {
    const revision = asked <= 0 ? reading.revision : asked;
    const budget = new AnswerBudget(remaining);
    const { items, itemBytes } = memory;
    const result = reading.refuse(asked) ?? refuseTxn(txn) ?? (yield* readTxn(reading, txn, revision, budget, memory));
    // A result that is too large is dropped, so the count of retained memory returns to its value before this
    // transaction.
    if (budget.isExceeded) Object.assign(memory, { items, itemBytes, openBytes: 0 });
    else remaining = budget.remaining;
    results.push(
      "reason" in result ? { status: "refused", revision, refusal: result } : { status: "txn", revision, txn: result },
    );
  }
  return results;
}

function* readTxn(
  reading: Reading,
  txn: TxnOperation,
  revision: number,
  budget: AnswerBudget,
  memory: RangeMemory,
): Steps<TxnResult | StoreRefusal> {
  const path = yield* pathSteps(reading.sourceAt(revision), txn);
  const refusal = refusePath(reading, path, revision);
  if (refusal !== null) return refusal;
  const result = yield* evaluate(reading, path, revision, budget, memory);
  return budget.isExceeded ? { reason: "answer_too_large" } : result;
}

function refusePath(reading: Reading, { steps }: Path, revision: number): StoreRefusal | null {
  for (const step of steps) {
    const refusal = step.kind === "path" ? refusePath(reading, step, revision) : refuseStep(reading, step, revision);
    if (refusal !== null) return refusal;
  }
  return null;
}

/**
 * Refuses a range whose revision can't be read. Any other operation is a write, which a query must not contain, so it
 * is refused as `malformed`.
 */
function refuseStep(
  reading: Reading,
  step: Exclude<Path["steps"][number], Path>,
  revision: number,
): StoreRefusal | null {
  return step.kind === "range"
    ? reading.refuse(step.revision <= 0 ? revision : step.revision, keyRange(step))
    : { reason: "malformed" };
}

function* evaluate(
  reading: Reading,
  { succeeded, steps }: Path,
  revision: number,
  budget: AnswerBudget,
  memory: RangeMemory,
): Steps<TxnResult> {
  const results: OperationResult[] = [];
  for (const step of steps) {
    if (budget.isExceeded) break;
    if (step.kind === "path") results.push(yield* evaluate(reading, step, revision, budget, memory));
    if (step.kind !== "range") continue;
    const source = reading.sourceAt(step.revision <= 0 ? revision : step.revision);
    results.push(yield* shownRangeSteps(memory.countIn(source), step, budget));
  }
  return { kind: "txn", succeeded, results };
}
