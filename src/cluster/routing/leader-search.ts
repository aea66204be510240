/** The state of one request on its way to a node: its time, its failed attempts and its error. */

import type { Attempt } from "../../protocol/attempt.ts";
import { internalPath, type ReadBounds } from "../../protocol/calls.ts";
import { Backoff, Deadline, pause } from "../../support/time.ts";
import { ApiError, type ErrorCode, rateExceeded, sentenceOf } from "../errors.ts";
import { type CallResult, isRetried } from "./node-call.ts";
import type { Position } from "./position.ts";
import { type Failure, failureMessages, type FinalError, handlingOf, overloadedSentence } from "./refusals.ts";
import type { Target } from "../target.ts";

/** A call to the leader. */
export interface LeaderCall {
  readonly path: (typeof internalPath)[
    | "propose"
    | "proposeAll"
    | "query"
    | "subscribe"
    | "stream"
    | "confirm"
    | "members"
    | "transfer"];
  readonly body: Uint8Array | null;
  /** Whether the call may be sent again after an attempt whose outcome is unknown. */
  readonly repeatable: boolean;
  /** See `linesHeader`. */
  readonly areLines?: boolean;
  readonly bounds?: ReadBounds;
  /** Numbers the attempts, if earlier calls belong to the same request. */
  readonly attempts?: Attempts;
}

/** Numbers the attempts of one request. */
export class Attempts {
  /** The id of the request. Drawn for the first number, because most requests need none. */
  private request: string | undefined;
  private readonly write: string | undefined;
  private last = 0;

  /** @param write the name of the write, if a client may repeat the request; see `nameOfWrite` */
  constructor(write?: string) {
    this.write = write;
  }

  next(term: number, seenIndex: number): Attempt {
    this.last += 1;
    const request = (this.request ??= crypto.randomUUID());
    return { term, write: this.write ?? request, request, number: this.last, seenIndex };
  }
}

type Refused = Extract<CallResult, { readonly kind: "refusal" }>;

const firstBackoffMs = 10;
/** An election after a crash or a restart takes some 200 ms. */
const maxBackoffMs = 80;
/** A long search pauses for this share of the time that has passed, up to `maxLateBackoffMs`. */
const backoffShare = 1 / 8;
const maxLateBackoffMs = 1000;
/** How long a node may take to return its status: two round trips around the world. */
export const firstDiscoveryMs = 600;
const maxDiscoveryMs = 5000;
/** A repeatable attempt leaves time for another one, in case its node hangs. */
const maxAttemptMs = 2500;
/**
 * By how much longer the next attempt of a read may take after a timeout. A long read would end at no attempt if all were
 * short, and a lost call would hold up its client if the second could take all the time.
 */
const patienceFactor = 4;
/** No attempt is shorter than a slow commit around the world. */
const minAttemptMs = 1000;

/** Calls that change nothing. */
const harmlessPaths: ReadonlySet<string> = new Set([internalPath.query, internalPath.subscribe, internalPath.stream]);

export class LeaderSearch {
  readonly target: Target;
  readonly call: LeaderCall;
  failure: Failure = "unavailable";
  /** The last node's reason, if it is more precise than `failure`. */
  reason: string | undefined;
  /** The position of the node that refused last. */
  position: Position | undefined;
  /** The node that failed last as leader. A node of a quiescent group that knows no other leader starts an election. */
  suspect: string | null = null;
  private longestAttemptMs = maxAttemptMs;
  /** How many nodes were asked to start an election. */
  electionRequests = 0;
  private anyAmbiguous = false;
  /** How many leaders were called without a pause. */
  private hops = 0;
  private readonly backoff = new Backoff(firstBackoffMs, maxBackoffMs);
  private patienceMs = firstDiscoveryMs;
  private readonly deadline: Deadline;
  private readonly attempts: Attempts;

  /** The timeout starts here, after the client has sent its body. */
  constructor(target: Target, call: LeaderCall) {
    this.target = target;
    this.call = call;
    this.deadline = new Deadline(target.timeoutMs);
    this.attempts = call.attempts ?? new Attempts();
  }

  /** Numbers the next attempt. Undefined if late attempts are harmless, or there is only one. */
  nextAttempt({ term, index }: Pick<Position, "term" | "index">): Attempt | undefined {
    const { path, repeatable } = this.call;
    // The node that refused last may have returned a later index than a node that served another request since.
    const seenIndex = Math.max(Number(index), Number(this.position?.index ?? 0));
    const isWrite = path === internalPath.propose || path === internalPath.proposeAll;
    return isWrite && repeatable ? this.attempts.next(Number(term), seenIndex) : undefined;
  }

  /** Whether an attempt may still take effect. */
  get ambiguous(): boolean {
    return this.anyAmbiguous;
  }

  get remainingMs(): number {
    return this.deadline.remainingMs;
  }

  get passedMs(): number {
    return this.target.timeoutMs - this.remainingMs;
  }

  /** How long the next attempt may take; zero or less after the deadline. */
  get attemptMs(): number {
    const { remainingMs, longestAttemptMs } = this;
    if (!this.call.repeatable) return remainingMs;
    const isFirst = longestAttemptMs === maxAttemptMs;
    // Timers take whole milliseconds.
    const firstMs = Math.max(minAttemptMs, Math.ceil(remainingMs / 2));
    return Math.min(remainingMs, longestAttemptMs, isFirst ? firstMs : remainingMs);
  }

  /** How long to wait for the nodes' statuses. */
  get discoveryMs(): number {
    return Math.min(this.remainingMs, this.patienceMs);
  }

  /** No leader was found. If no node responded, they may be overloaded: the next discovery waits longer for them. */
  discovered(failure: Failure): void {
    this.failure = failure;
    this.reason = undefined;
    if (failure === "unavailable") this.patienceMs = Math.min(maxDiscoveryMs, this.patienceMs * 2);
  }

  /** Records an attempt without a result. Throws if it may still take effect and must not be repeated. */
  failedAttempt(failure: Failure, ambiguous: boolean, reason?: string): void {
    this.failure = failure;
    this.reason = reason;
    const { path } = this.call;
    if (path === internalPath.query && failure === "timeout") this.longestAttemptMs *= patienceFactor;
    if (!ambiguous || harmlessPaths.has(path)) {
      // After a write that may take effect, the request must not be refused for its rate.
      const { rate, writes } = this.target;
      if (rate !== undefined && writes?.mayHaveEffect !== true) rate.giveBack();
      return;
    }
    this.anyAmbiguous = true;
    if (!this.call.repeatable) throw this.exhausted();
  }

  /** Records a refusal by the node that was called as the leader. Throws if no further attempt may follow. */
  failedLeader({ refusal, position }: Refused): void {
    this.position = position;
    const { failure, leader, final } = handlingOf(refusal.code);
    if (final !== undefined) throw this.finalError(final(refusal.message));
    const reason = refusal.code === "slow_read" ? refusal.message : undefined;
    // The discovery that follows finds out whether the whole group was deleted.
    this.failedAttempt(leader === "other" ? "no_leader" : failure, refusal.ambiguous, reason);
  }

  /** Records that a node did not serve a request which other nodes may serve. Throws if every node would refuse it. */
  failedNode(attempt: Exclude<CallResult, { kind: "answer" }>): void {
    if (attempt.kind !== "refusal") return this.failedAttempt("unavailable", false);
    const { code, message } = attempt.refusal;
    this.position = attempt.position;
    const { failure, final, isLocal } = handlingOf(code);
    if (final !== undefined && isLocal !== true) throw this.finalError(final(message));
    this.failedAttempt(failure, false, code === "not_leader" || code === "deleted" ? undefined : sentenceOf(message));
  }

  /**
   * Waits before the next attempt. A newly named leader is called at once, up to once a member. Throws after the deadline.
   */
  async next(leaderNamed: boolean): Promise<void> {
    if (leaderNamed && this.hops < this.target.members.length) {
      this.hops += 1;
      return;
    }
    const { passedMs } = this;
    const waitMs = this.backoff.nextMs(Math.min(maxLateBackoffMs, Math.max(maxBackoffMs, passedMs * backoffShare)));
    if (this.remainingMs <= waitMs) throw this.exhausted();
    await pause(waitMs);
  }

  /** The error of a request that ends without a result. */
  exhausted(): ApiError {
    return this.error(this.failure, this.reason ?? failureMessages[this.failure]);
  }

  private finalError({ code, message }: FinalError): ApiError {
    if (code === "quota_exceeded") return this.tooFrequent();
    return code === "future_index" ? this.futureIndex() : this.error(code, message);
  }

  /** The error for a request beyond the rate of its caller. */
  private tooFrequent(): ApiError {
    const { access, rate } = this.target;
    rate?.giveBack();
    return access === undefined ? this.exhausted() : rateExceeded(access.quotas.requestsPerSecond, this.position);
  }

  /** The error for an index that no response can have contained. The client must not retry: it would do so for ever. */
  private futureIndex(): ApiError {
    const position = this.position === undefined ? "" : `: it is at ${this.position.index}`;
    return this.error(
      "future_index",
      `This group has not reached index ${this.call.bounds?.minIndex}${position}. ` +
        "min_index and X-Raft-Bookmark must come from an earlier response of this group.",
    );
  }

  /**
   * The error for a call that the platform did not deliver because of its load. The connection may have broken during an
   * earlier attempt of the platform's own, and only the error of the last one is known.
   */
  undelivered(): ApiError {
    this.anyAmbiguous ||= isRetried(this.call.path);
    return this.error("overloaded", overloadedSentence);
  }

  error(code: ErrorCode, message: string): ApiError {
    return leaderError(this.call, code, message, { ambiguous: this.anyAmbiguous, position: this.position });
  }
}

interface ErrorContext {
  readonly ambiguous: boolean;
  readonly position: Position | undefined;
}

/** An error that says whether the request may still take effect, and how to retry it safely. */
export function leaderError(
  { path, repeatable }: Pick<LeaderCall, "path" | "repeatable">,
  code: ErrorCode,
  message: string,
  { ambiguous, position }: ErrorContext,
): ApiError {
  const details = position === undefined ? { ambiguous } : { ambiguous, position };
  if (!ambiguous) return new ApiError(code, message, details);
  if (path === internalPath.members || path === internalPath.transfer) {
    const advice = "It may still take effect. Check with GET cluster/members of this group.";
    return new ApiError(code, `${message} ${advice}`, details);
  }
  const advice = repeatable
    ? "It may still take effect. Retry with the same Idempotency-Key to get its result."
    : "It may still take effect. Writes with an Idempotency-Key can be retried safely.";
  return new ApiError(code, `${message} ${advice}`, details);
}
