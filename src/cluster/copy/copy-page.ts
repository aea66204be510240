/** Copies or moves one page of keys at one revision, or has no effect. */

import { encodeCommand } from "../../kv/command-codec.ts";
import type { TxnOperation } from "../../kv/model.ts";
import { deleteOperation, putOperation, rangeOperation } from "../../kv/operations.ts";
import { Deadline } from "../../support/time.ts";
import { ApiError, hasCode, ignoring } from "../errors.ts";
import { permitReads } from "../access/guard.ts";
import { emptyTxn, fingerprintOf, type IdempotencyKey, nameOfWrite } from "../store/idempotency.ts";
import { outcomeOf, type StoreClient, type StoreOutcome } from "../store/store.ts";
import { planPage, type TimedStore } from "./plan.ts";
import { applyRenewals } from "./renewals.ts";
import { type Copy, spanOf } from "./request.ts";
import { transactionOf } from "./transaction.ts";

/** With their deletions, these are as many rows as a timer command writes. */
export const maxCopiedKeys = 250;
const maxAttempts = 8;
/** The refusals of a transaction whose plan is out of date. */
const outdated = ["future_revision", "lease_not_found", "compacted"] as const;
/** The refusals of a plan that an earlier attempt may have caused, or escaped. */
const ofState = ["key_not_found", "precondition_failed", "compacted", "invalid_key"] as const;

/** The Worker reads the keys and proposes ordinary puts and deletes, so rights, quotas and watches apply as to those. */
export async function copyPage(
  store: StoreClient,
  copy: Copy,
  idempotencyKey: IdempotencyKey | null,
): Promise<StoreOutcome<"txn">> {
  const deadline = new Deadline(store.target.timeoutMs);
  const timed: TimedStore = () => store.withTimeout(deadline.timeoutMs);
  const request = describe(copy);
  if (store.target.access !== undefined) permitReads(store.target.access, request);
  const once = idempotencyKey ?? { key: crypto.randomUUID(), session: "" };
  for (let attempt = 0; attempt < maxAttempts; attempt += 1) {
    // Fewer keys are less likely to change meanwhile.
    const limit = Math.max(1, maxCopiedKeys >> attempt);
    const plan = await planPage(timed, copy, limit).catch((error: unknown) => {
      if (error instanceof ApiError && hasCode(error, ...ofState)) return error;
      throw error;
    });
    if (plan instanceof ApiError) {
      return await timed().recall("txn", request, { idempotencyKey: attempt === 0 ? idempotencyKey : once }, plan);
    }
    const outcome = await propose(timed(), transactionOf(copy, plan), request, once).catch(ignoring(...outdated));
    if (outcome === undefined) continue;
    if (copy.moves) await applyRenewals(store, plan, outcome.revision);
    return outcome;
  }
  throw new ApiError(
    "precondition_failed",
    "Other clients keep changing these keys. Try again when they have stopped.",
  );
}

/**
 * A transaction that is never executed. It needs the rights of the whole request, and gives the fingerprint, because the
 * real one differs between attempts.
 */
function describe(copy: Copy): TxnOperation {
  const { from, to, moves, revision, existing, after } = copy;
  const [sources, targets] = [spanOf(copy, from), spanOf(copy, to)];
  const options = putOperation({ key: to, value: after ?? new Uint8Array(0), contentType: `copy/${existing}` });
  const changes = (moves ? [targets, sources] : [targets]).map((span) => deleteOperation(span));
  return { ...emptyTxn, success: [rangeOperation({ ...sources, revision }), ...changes, options] };
}

async function propose(
  { cluster, target }: StoreClient,
  body: TxnOperation,
  request: TxnOperation,
  once: IdempotencyKey,
): Promise<StoreOutcome<"txn">> {
  const command = encodeCommand({ body, idempotency: { ...once, fingerprint: await fingerprintOf(request) } });
  return outcomeOf("txn", await cluster.propose(target, command, true, await nameOfWrite(once)));
}
