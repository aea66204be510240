/** Sends the commits of transactions and updates until their outcome is known. */

import { backoffMs } from "../../support/time/backoff.ts";
import type { Api } from "../transport/api.ts";
import { endedError, isTransient, RaftError, withEarlier } from "../base/errors.ts";
import { type CallOptions, withAmbiguity } from "../transport/http.ts";
import { Limit, pause, timeoutOf } from "../base/limit.ts";
import { outlive } from "../base/outlive.ts";
import type { Txn } from "../base/types.ts";
import { type BatchResult, sendBatch } from "../keys/writing.ts";

const defaultTimeoutMs = 60_000;
/**
 * The least timeout that a request gets. With less time than its round trip, it would report a healthy store as
 * unavailable. If the call's time is over sooner, the call's signal ends the request.
 */
const minRequestMs = 2000;

/** The options of all requests of one call. The signal is aborted when its time is over, or the caller ends it. */
export interface Call {
  readonly signal: AbortSignal;
  /** The time that the call has left. */
  readonly timeoutMs: number;
}

/**
 * Runs a call of several requests within its `timeoutMs`. In a Worker, the call continues for a while even if the
 * Worker's own request is canceled (`outlive`).
 */
export async function inCall<Result>(options: CallOptions, run: (call: Call) => Promise<Result>): Promise<Result> {
  const timeoutMs = timeoutOf(options, defaultTimeoutMs);
  const [end, endMs] = [new Limit(options.signal, timeoutMs), Date.now() + timeoutMs];
  const call = {
    signal: end.signal,
    get timeoutMs() {
      return Math.max(minRequestMs, endMs - Date.now());
    },
  };
  try {
    return await outlive(run(call));
  } catch (error) {
    // A request sees only the call's signal, so it can't tell whether the time is over or the caller has aborted. The
    // code of its error is corrected here.
    const isEnded = error instanceof RaftError && end.isOver;
    const isVague =
      isEnded && (error.code === "aborted" || (error.code === "timeout" && options.signal?.aborted === true));
    throw isVague ? withEarlier(endedError(options.signal, error.ambiguous), error.facts["earlier"]) : error;
  } finally {
    end.release();
  }
}

/**
 * One or more transactions that are sent together, as the lines of one request to `/batch`. Each gets its own revision.
 *
 * Even a single transaction is sent this way, and not to `/txn`. If its compares fail, the store remembers the
 * idempotency key of a line, but not that of a request to `/txn`. The compares may hold again later, for example when a
 * key has been deleted, or another caller's priority key (`priority.ts`) has expired. A delayed copy of a request to
 * `/txn` would then take effect, although the caller has meanwhile run its function again and committed that run.
 */
export class Commit {
  readonly #lines: readonly Txn[];
  readonly #idempotencyKey: string;
  readonly #startMs = Date.now();
  /** The number of attempts that may have taken effect. */
  #doubts = 0;
  /** Why the store has not served the last attempt. */
  #failure: string | undefined;

  constructor(api: Api, lines: readonly Txn[]) {
    this.#lines = lines;
    this.#idempotencyKey = api.nextKey("lines");
  }

  /**
   * Sends the commit, and retries it while a line fails temporarily. Another client with the same rights may send it
   * again, and gets the results of the first attempt.
   */
  async send(api: Api, call: Call): Promise<BatchResult[]> {
    const operations = this.#lines.map((txn) => ({ txn }));
    for (let attempt = 1; ; attempt += 1) {
      const sinceMs = this.#doubts > 0 ? this.#startMs : undefined;
      this.#doubts += 1;
      const options = { ...call, idempotencyKey: this.#idempotencyKey };
      const results = await sendBatch(api, operations, options, sinceMs).catch((error: unknown) => {
        if (!(error instanceof RaftError)) throw error;
        throw withAmbiguity(call.signal.aborted ? withEarlier(error, this.#failure) : error, sinceMs !== undefined);
      });
      const delayMs = backoffMs(attempt - 1, 50, 2000);
      const open = results.find((result) => result instanceof RaftError && isTransient(result));
      if (!(open instanceof RaftError)) return results;
      if (results.every((result) => result instanceof RaftError && !result.ambiguous)) this.#doubts -= 1;
      if (attempt >= api.server.attempts || delayMs >= call.timeoutMs) {
        throw withAmbiguity(open, this.#doubts > 0);
      }
      this.#failure = open.message;
      await pause(delayMs, call.signal);
    }
  }
}

export function hasSucceeded(result: BatchResult | undefined): boolean {
  return result !== undefined && "succeeded" in result && result.succeeded;
}
