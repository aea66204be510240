/**
 * Copies or moves one page of keys at one revision, or has no effect.
 *
 * The store has no command for a copy. So the Worker reads a page of keys, plans what to do with each (`plan.ts`), and
 * proposes one transaction, whose compares check that the plan still holds. If another client has changed a compared
 * key meanwhile, the whole transaction is refused, and the Worker plans again with fewer keys.
 */

import { encodeCommand } from "../../model/command-codec.ts";
import { maxGetKeys } from "../../model/limits.ts";
import type { Compare, Operation, TxnOperation, TxnResult } from "../../model/model.ts";
import { deleteOperation, keyHas, oneKey, putOperation, rangeOperation, single } from "../../model/operations.ts";
import { splitByCount } from "../../../support/split.ts";
import { Deadline } from "../../../support/time/time.ts";
import { ApiError, ignoring, returning } from "../../../group/base/errors.ts";
import { permitReads } from "../access/guard.ts";
import { emptyTxn, fingerprintOf, type IdempotencyKey } from "../idempotency.ts";
import { leftMsAt, readLeases, readTimeMs } from "../past-lifetimes.ts";
import type { StoreClient, StoreOutcome } from "../store.ts";
import {
  type Copy,
  maxCopiedKeys,
  pageBytesOf,
  type Plan,
  planPage,
  spanOf,
  type Step,
  type TimedStore,
} from "./plan.ts";
import { refuseFillingWrite, refuseLossOfSource } from "./source-history.ts";

const maxAttempts = 8;
/** The refusals of a transaction whose plan is out of date. */
const outdated = ["future_revision", "lease_not_found", "compacted"] as const;
/**
 * Errors of the planning that depend on the state of the store. The request may be a repetition whose earlier attempt
 * has succeeded. For example, that attempt has moved the key, which is missing now. So before such an error is thrown,
 * the store is asked for the result of an earlier attempt.
 */
const ofState = ["key_not_found", "precondition_failed", "compacted", "invalid_key", "store_full"] as const;

/**
 * Copies or moves the next page. It consists of ordinary puts and deletes, so rights, quotas and watches apply as they
 * do to any write.
 */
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
    const plan = await checkedPlan(timed, copy, limit).catch(returning(...ofState));
    if (plan instanceof ApiError) {
      return await timed().recall("txn", request, { idempotencyKey: attempt === 0 ? idempotencyKey : once }, plan);
    }
    const idempotency = { ...once, fingerprint: await fingerprintOf(request) };
    const command = encodeCommand({ body: transactionOf(copy, plan), idempotency });
    const outcome = await timed()
      .proposeOnce("txn", command, once)
      .catch(ignoring(...outdated));
    if (outcome === undefined) continue;
    if (copy.moves) await applyRenewals(store, plan, outcome.revision);
    return outcome;
  }
  throw new ApiError(
    "precondition_failed",
    "Other clients keep changing these keys. Try again when they have stopped.",
  );
}

async function checkedPlan(store: TimedStore, copy: Copy, limit: number): Promise<Plan> {
  const plan = await planPage(store, copy, limit);
  if (copy.revision === 0 || copy.after !== null) return plan;
  const puts = plan.steps.filter(({ kind }) => kind === "put");
  const bytes = puts.reduce((sum, { source }) => sum + pageBytesOf(source, copy.to), 0);
  await (plan.more ? refuseLossOfSource(store, copy) : refuseFillingWrite(store(), puts.length, bytes));
  return plan;
}

/**
 * Describes the request as a transaction that is never executed. The caller's rights are checked against it, because it
 * covers all keys of the request. It also gives the fingerprint for the idempotency key, because the real transaction
 * differs between attempts.
 */
function describe(copy: Copy): TxnOperation {
  const { from, to, moves, revision, existing, after } = copy;
  const [sources, targets] = [spanOf(copy, from), spanOf(copy, to)];
  const options = putOperation({ key: to, value: after ?? new Uint8Array(0), contentType: `copy/${existing}` });
  const changes = (moves ? [targets, sources] : [targets]).map((span) => deleteOperation(span));
  return { ...emptyTxn, success: [rangeOperation({ ...sources, revision }), ...changes, options] };
}

/**
 * Gives moved keys the renewals that their leases got between the plan and the move.
 *
 * A renewal has no revision, so no compare of the move sees it. But the history has each lease as it was when the move ended it.
 *
 * @param revision of the move
 */
async function applyRenewals(store: StoreClient, plan: Plan, revision: number): Promise<void> {
  const steps = plan.steps.flatMap((step) => (step.kind === "put" && step.expiresAtMs !== undefined ? [step] : []));
  if (steps.length === 0) return;
  const sources = steps.map(({ source }) => source);
  // A full store compacts its history at once, so this read can fail. The move has still taken effect, so that error is
  // ignored.
  const leases = await readLeases(store.ask, sources, plan.revision).catch(ignoring("compacted"));
  const renewed = steps.flatMap(({ put, expiresAtMs = 0 }, at) => {
    const terms = leases?.[at] ?? null;
    return terms !== null && terms.expiresAtMs > expiresAtMs ? [{ key: put.key, terms }] : [];
  });
  if (renewed.length === 0) return;
  const nowMs = await readTimeMs(store.ask, 0);
  const puts = renewed.map(({ key, terms }): TxnOperation => {
    const put = putOperation({ key, value: new Uint8Array(0), ignoreValue: true, ttlMs: leftMsAt(terms, nowMs) });
    return { ...single(put), compares: [keyHas(key, "mod", revision)] };
  });
  for (const success of splitByCount(puts, maxGetKeys)) await store.txn({ ...emptyTxn, success }, { harmless: true });
}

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
 * Builds the transaction of a page. Each key has a nested transaction with its own compares. If one fails, its other
 * branch reads a revision that does not exist, so the store refuses the whole command with `future_revision`. A
 * repeated request gets only the remembered result, so the transaction also reads the last key, which is the cursor of
 * the next page.
 */
function transactionOf(copy: Copy, { steps, revision, more }: Plan): TxnOperation {
  const operations = steps.map((step) => operationOf(copy, step));
  const success: Operation[] = splitByCount(operations, stepsPerList).map((part) => ({ ...emptyTxn, success: part }));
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
