/**
 * Runs work for one of many callers, under a key that is empty and has a lease during the work, and then holds the
 * outcome.
 *
 * `raft.once(name, work)` first reads the key of that name. If the key has an outcome, that is returned. If it is
 * missing, the caller tries to "claim" it, by creating it with an empty value and a lease, and then runs the work and
 * stores the outcome in its place. If it is claimed, the caller watches it. A caller that dies loses its lease, which
 * deletes the claim, so another caller runs the work.
 *
 * The read only saves the claim of a key that exists. So a program whose names are all new leaves it out.
 */

import type { Api } from "../transport/api.ts";
import { checkArguments, checkCounts, checked } from "../base/arguments.ts";
import { textOf } from "../base/bytes.ts";
import { checkNamed, prefixOf } from "./coordination.ts";
import { isTransient, isUnserved, RaftError, messageOf } from "../base/errors.ts";
import { jsonText } from "../base/json.ts";
import { defaultTtlMs, type Keeper, type KeptPlace } from "./kept-lease.ts";
import { pause } from "../base/limit.ts";
import { failedOutcome, outcomeOf, resultIn } from "./once-outcome.ts";
import { endOf, contend, isNested, untilUnnested, type Work } from "./place.ts";
import type { Entry, GetOperationResult } from "../base/types.ts";
import { untilChanged } from "./waiting.ts";
import { seriesOf } from "../transport/numbered-keys.ts";
import { transact } from "../keys/writing.ts";

export interface OnceOptions {
  /** How long the result is kept after the work. Default: until its key is deleted. */
  readonly ttlMs?: number | undefined;
  /** How long others wait if the caller that runs the work dies. At least 1,000, default 60,000. */
  readonly leaseTtlMs?: number;
  /** How long to wait for the work of another caller. Default: without limit. */
  readonly waitMs?: number;
  /** Ends the wait, and aborts the signal of the work. */
  readonly signal?: AbortSignal;
}

const retryMs = 2000;
/** After so many new names in a row, a call begins with its claim. A refused claim costs about three times what the read does. */
const minNewNames = 8;
/** How many calls in a row have run their work. A Worker makes a client in each request, so this is kept by its series of keys. */
const newNames = new WeakMap<object, number>();

export async function once<Result>(api: Api, name: string, given: OnceOptions, work: Work<Result>): Promise<Result> {
  const { waitMs, ...options } = checked(given, ["ttlMs", "leaseTtlMs", "waitMs", "signal"]);
  checkArguments({ name, work });
  if (options.ttlMs !== undefined) checkCounts({ ttlMs: options.ttlMs });
  checkNamed(name);
  const [key, endMs, { signal }] = [`${prefixOf(name)}once`, endOf(waitMs), options];
  const wanted = { kind: "once", name, endMs } as const;
  if (isNested(api, wanted)) await untilUnnested(api, wanted, signal);
  const series = seriesOf(api.server);
  if ((newNames.get(series) ?? 0) >= minNewNames) {
    const outcome = await run(api, name, options, work, true).catch((error: unknown) => {
      // A store that takes no writes may still serve the read of the next call.
      if (error instanceof RaftError && isUnserved(error)) newNames.delete(series);
      throw error;
    });
    if (outcome !== "") return resultIn(outcome) as Result;
    newNames.delete(series);
  }
  for (;;) {
    const { results, revision } = await transact(api, { success: [{ get: { key } }] }, { signal });
    const [entry] = (results[0] as GetOperationResult).entries;
    newNames.set(series, entry === undefined ? (newNames.get(series) ?? 0) + 1 : 0);
    let outcome = entry === undefined ? await run(api, name, options, work) : outcomeIn(entry);
    if (entry !== undefined && outcome === "") {
      if (Date.now() >= endMs) throw new RaftError("lock_held", "Another caller is running the work.");
      // The outcome is taken from the change itself, because a result with a short TTL may be gone before another read.
      await untilChanged(api, { key, from: revision + 1 }, { endMs, signal }, (change) => {
        outcome = outcomeIn(change.entry);
        return true;
      });
    }
    if (outcome !== "") return resultIn(outcome) as Result;
  }
}

/**
 * Returns the outcome that the key has in its value, or otherwise in its metadata. Returns an empty string while the
 * work runs, and for a deleted key.
 */
function outcomeIn({ value, metadata }: Entry): string {
  return (value ? textOf(value) : "") || (metadata === null ? "" : jsonText(metadata));
}

/**
 * Claims the key, runs the work, and returns the outcome that it has stored. Returns an empty string if another caller
 * has claimed the key first.
 *
 * @param isUnread whether the key may have an outcome, which a caller gets even if the store refuses all claims
 */
async function run(
  api: Api,
  name: string,
  { ttlMs, leaseTtlMs = defaultTtlMs, ...options }: OnceOptions,
  work: Work<unknown>,
  isUnread = false,
): Promise<string> {
  let [stored, mayRead] = ["", isUnread];
  const held = async (claim: KeptPlace, keeper: Keeper): Promise<void> => {
    mayRead = false;
    // Keys that the work has attached to the lease must be deleted before the call returns. So the call waits for the
    // revocation, but only if the work has read the lease's id.
    let afterSuccess: Keeper["revocation"] = "background";
    const result = await work({
      ...claim,
      get lease() {
        afterSuccess = "awaited";
        return claim.lease;
      },
    });
    // If storing the outcome throws, the lease is left to expire. The claim then keeps other callers from repeating the
    // work for as long as possible.
    keeper.revocation = "none";
    stored = await store(api, claim, outcomeOf(result), ttlMs, Math.max(leaseTtlMs, api.server.timeoutMs));
    keeper.revocation = afterSuccess;
  };
  try {
    await contend(api, { kind: "once", name, endMs: 0 }, { ...options, ttlMs: leaseTtlMs }, { held, refused() {} });
  } catch (error) {
    // A stored result proves that no other caller has taken over, whatever the clock says about the lease.
    if (stored === "" && !(mayRead && isRefusal(error))) throw error;
  }
  return stored;
}

/** After any other failure the call's time is used up, and a read could take its own claim for another caller's. */
function isRefusal(error: unknown): boolean {
  return error instanceof RaftError && !error.ambiguous && !isUnserved(error);
}

/**
 * Replaces the claim with the outcome, and returns what it has stored. If the store refuses the outcome, the code of
 * that error is stored instead. The work has already run, so the caller's signal does not abort this function.
 */
async function store(
  api: Api,
  { key, lease }: KeptPlace,
  outcome: string,
  ttlMs: number | undefined,
  timeoutMs: number,
): Promise<string> {
  const endMs = Date.now() + timeoutMs;
  const tryPut = async (content: { value: string; metadata?: { error: string } }): Promise<RaftError | undefined> => {
    const put = { key, ...content, contentType: "application/json", ...(ttlMs !== undefined && { ttlMs }) };
    try {
      const saved = await transact(
        api,
        { if: [{ key, target: "lease", to: lease }], success: [{ put }] },
        { timeoutMs },
      );
      if (saved.succeeded) return undefined;
    } catch (error) {
      if (error instanceof RaftError) return error;
      throw error;
    }
    throw new RaftError("lock_not_held", "The lease was lost before the work was done.", { ambiguous: true });
  };
  for (;;) {
    const error = await tryPut({ value: outcome });
    if (error === undefined) return outcome;
    const { code, facts } = error;
    // After a refusal by the token's rate limit, the whole result can be stored a moment later.
    const isRate = facts["unit"] === "requests_per_second";
    if (!isRate && !isTransient(error)) {
      const value = failedOutcome(code);
      if ((await tryPut({ value })) === undefined) return value;
      // A quota may have no space even for the code. It does not count metadata.
      if (code === "quota_exceeded" && (await tryPut({ value: "", metadata: { error: code } })) === undefined) {
        return value;
      }
    }
    if (!(isRate || code === "store_full") || Date.now() >= endMs) {
      const message = `The work has run, but that could not be recorded, so it may run again. ${messageOf(error)}`;
      throw new RaftError(code, message, { ambiguous: true, facts, cause: error });
    }
    await pause(retryMs, undefined);
  }
}
