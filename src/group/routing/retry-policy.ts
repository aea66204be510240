/**
 * Decides what a request does next, and for how long, in functions without a clock or I/O.
 *
 * The Worker can't tell a lost call from a slow one. So most kinds of calls (`callKinds`) begin with a short attempt,
 * which leaves time for another, and get a longer one after each timeout. The time of a discovery grows in the same
 * way.
 */

import { isStartFailure } from "../../node/protocol/start-failure.ts";
import { isLaterFormat, laterFormat, laterFormatAdvice } from "../../support/bytes/later-format.ts";
import { internalPath, maxAttemptMs, type MemberSpecification } from "../../node/protocol/calls.ts";
import type { PlatformRefusal } from "../../node/protocol/platform-refusals.ts";
import { isSettingError } from "../../support/settings/setting-error.ts";
import { withPeriod } from "../base/errors.ts";
import { type Failure, type FinalError, handlingOf, overloadMessage, reasonOf } from "./refusals.ts";
import { isOverloaded, type NodeCall, type Position, type Unserved } from "./transport/node-call.ts";

/** How long a node may take to return its status: two round trips around the world. */
export const firstDiscoveryMs = 600;
/** The time of a discovery grows from `firstDiscoveryMs` up to this limit, because the nodes may be overloaded. */
export const maxDiscoveryMs = 5000;
/** If a search for the leader takes longer than this, the cause may be more than an election. */
const maxElectionMs = 2000;
/** No attempt is shorter than a slow commit around the world. */
const minAttemptMs = 1000;
/**
 * The longest attempt. Attempts grow with each timeout. Without a limit, a call that is lost at the end of a long
 * outage would block its request for as long again.
 */
const maxPatienceMs = 60_000;
/**
 * The factor by which the attempts of a read, or of a large transfer, are lengthened. If all attempts were short, a
 * long transfer would never finish. If the first could take all the time, a lost call would block its client.
 */
const patienceFactor = 4;
/**
 * A write of this size begins with a longer attempt. Between regions it is more often slow than lost, and a retry adds
 * to the load.
 */
const longWriteBytes = 64 * 1024;
/** How long each byte of a transfer may take. Distant nodes get about 1 MB a second. */
export const transferMsPerByte = 0.002;
/**
 * How long an attempt waits for a leader that was deposed. Such a node soon learns the outcome of its writes from its
 * successor, and responds. One that was also removed from the group never does.
 */
const maxDeposedMs = 2500;
export const firstBackoffMs = 10;
/**
 * The longest pause between attempts early in a request. It is short, because an election after a crash or a restart
 * takes some 200 ms.
 */
const maxBackoffMs = 80;
export const maxLateBackoffMs = 1000;
/** The first pause after a refusal for overload, unless `LeaderQueue` sets it. */
export const overloadBackoffMs = 100;

/**
 * How each kind of call is retried.
 *
 * `hasEffect`: whether the call can change something, so that an unknown outcome makes its error ambiguous.
 * `mayRepeat`: whether another attempt may follow one whose outcome is unknown.
 * `growth`: a timeout makes the next attempt so many times as long. Null if each attempt has all the time of its
 * request.
 */
export const callKinds = {
  read: { hasEffect: false, mayRepeat: true, growth: patienceFactor },
  // The attempts of a confirmation and of a write with an idempotency key also get longer after a timeout. With a fixed
  // time, a slow majority would confirm or commit each attempt just after its end.
  confirmation: { hasEffect: false, mayRepeat: true, growth: 2 },
  keyedWrite: { hasEffect: true, mayRepeat: true, growth: 2 },
  commandStream: { hasEffect: false, mayRepeat: true, growth: 1 },
  // A write without an idempotency key can be repeated, because the leader finds an earlier attempt in its log. But the
  // leader keeps no long result, so a slow attempt is not given up.
  keylessWrite: { hasEffect: true, mayRepeat: true, growth: null },
  unrepeatable: { hasEffect: true, mayRepeat: false, growth: null },
} as const;

export type CallKind = keyof typeof callKinds;

/** @param repeatsWrites the setting `repeatWrites` */
export function kindOf(path: NodeCall["path"], repeatable: boolean, repeatsWrites: boolean): CallKind {
  if (!repeatable) return path === internalPath.propose && repeatsWrites ? "keylessWrite" : "unrepeatable";
  if (path === internalPath.query) return "read";
  if (path === internalPath.confirm || path === internalPath.subscribe) return "confirmation";
  return path === internalPath.stream ? "commandStream" : "keyedWrite";
}

/** What a request has learned from its failures. */
export interface RetryState {
  /** The error if no later attempt succeeds. */
  readonly failure: Failure;
  /** The last node's reason, if it is more precise than `failure`. */
  readonly reason?: string | undefined;
  /** The last limit of the platform at which a call has failed. */
  readonly platform?: PlatformRefusal | undefined;
  /** The position of the node that refused last. */
  readonly position?: Position;
  readonly hasFailed: boolean;
  /** Whether an attempt may still take effect. */
  readonly ambiguous: boolean;
  readonly attemptLimitMs: number;
  readonly discoveryLimitMs: number;
}

export interface RetryDecision {
  readonly state: RetryState;
  /** A request that gives up fails with the `failure` of its state. */
  readonly next: "retry" | "giveUp" | FinalError;
}

const untried: RetryState = {
  failure: "unavailable",
  hasFailed: false,
  ambiguous: false,
  attemptLimitMs: maxAttemptMs,
  discoveryLimitMs: firstDiscoveryMs,
};
const rolledBack: FinalError = {
  code: "unavailable",
  message: `${laterFormat("The data of this group")}. ${laterFormatAdvice}`,
};

/** @param timeouts how many earlier calls of the same batch have timed out */
export function firstState(writeBytes = 0, timeouts = 0): RetryState {
  const factor = 2 ** timeouts * (writeBytes >= longWriteBytes ? patienceFactor : 1);
  return factor === 1 ? untried : { ...untried, attemptLimitMs: factor * maxAttemptMs };
}

/** How long the next attempt may take; zero or less after the deadline. The first one leaves time for a second. */
export function attemptMsOf(kind: CallKind, state: RetryState, remainingMs: number, maxMs = maxPatienceMs): number {
  if (callKinds[kind].growth === null) return remainingMs;
  const limitMs = Math.min(state.attemptLimitMs, maxMs);
  // Timers take whole milliseconds.
  const halfMs = Math.max(minAttemptMs, Math.ceil(remainingMs / 2));
  return Math.min(remainingMs, limitMs, limitMs === maxAttemptMs ? halfMs : remainingMs);
}

/** See `Attempt.willRetry`. Only a first attempt of full length is certain to leave that time. */
export function promisesRetry(kind: CallKind, attemptMs: number): boolean {
  return kind === "keyedWrite" && attemptMs === maxAttemptMs;
}

/** The pauses between attempts double up to this time. A long search pauses for an eighth of the time that has passed. */
export function backoffLimitMs(passedMs: number): number {
  return Math.min(maxLateBackoffMs, Math.max(maxBackoffMs, passedMs / 8));
}

/** After an attempt that only the leader can serve. */
export function afterLeaderAttempt(
  kind: CallKind,
  state: RetryState,
  result: Unserved,
  remainingMs: number,
): RetryDecision {
  // The platform retries calls with an effect by itself, and reports only its last error.
  if (result.kind === "overloaded") return failed(kind, state, "overloaded", true, overloadMessage);
  if (result.kind === "unreachable") {
    const known = { ...state, platform: result.platform ?? state.platform };
    // The last attempt can be too short for the leader to repeat its reason.
    const earlier = state.failure === "timeout" && remainingMs <= 0 ? state.reason : undefined;
    const decision =
      result.reason === "timeout"
        ? failed(kind, known, "timeout", true, earlier ?? "The leader did not respond in time.")
        : failed(kind, known, "unavailable", true);
    return known.platform?.isLasting === true ? { ...decision, next: "giveUp" } : decision;
  }
  const { code, message, ambiguous } = result.refusal;
  const { failure, leader, final } = handlingOf(code);
  const known = { ...state, position: result.position };
  if (final !== undefined) return { state: known, next: final(message) };
  // The discovery that follows finds out whether the whole group was deleted.
  return failed(kind, known, leader === "other" ? "no_leader" : failure, ambiguous, reasonOf(result.refusal));
}

/** After an attempt that other nodes may serve, too. */
export function afterNodeAttempt(kind: CallKind, state: RetryState, result: Unserved): RetryDecision {
  if (result.kind === "overloaded") return failed(kind, state, "overloaded", false, overloadMessage);
  if (result.kind === "unreachable") {
    const attemptLimitMs = state.attemptLimitMs * (result.wasArriving === true ? patienceFactor : 1);
    return failed(
      kind,
      { ...state, attemptLimitMs, platform: result.platform ?? state.platform },
      "unavailable",
      false,
    );
  }
  const { code, message } = result.refusal;
  const { failure, final, isLocal } = handlingOf(code);
  const known = { ...state, position: result.position };
  if (final !== undefined && isLocal !== true) return { state: known, next: final(message) };
  return failed(
    kind,
    known,
    failure,
    false,
    code === "not_leader" || code === "deleted" ? undefined : withPeriod(message),
  );
}

function failed(
  kind: CallKind,
  state: RetryState,
  failure: Failure,
  isUnknown: boolean,
  reason?: string,
): RetryDecision {
  const { hasEffect, mayRepeat, growth } = callKinds[kind];
  const ambiguous = state.ambiguous || (isUnknown && hasEffect);
  const attemptLimitMs = state.attemptLimitMs * (failure === "timeout" ? (growth ?? 1) : 1);
  return {
    state: { ...state, failure, reason, ambiguous, attemptLimitMs, hasFailed: true },
    next: ambiguous && !mayRepeat ? "giveUp" : "retry",
  };
}

/** After each node has failed to serve the request. */
export function afterRound(
  kind: CallKind,
  state: RetryState,
  failures: readonly Unserved[],
  isLast: boolean,
): RetryDecision {
  // A stream keeps its place for any time, so waiting for one would not help.
  if (kind !== "read" && failures.every(isOverloaded)) {
    return { state, next: { code: "overloaded", message: "The nodes have too many streams or requests." } };
  }
  const startFailure = failures.every((one) => one.kind === "unreachable") ? startError(failures) : undefined;
  return { state, next: startFailure ?? (isLast ? "giveUp" : "retry") };
}

/** A setting or a format with which a node can't start. */
function startError(failures: readonly Unserved[]): FinalError | undefined {
  const errors = failures.map((one) => (one.kind === "unreachable" ? one.error : undefined));
  if (errors.some(isLaterFormat)) return rolledBack;
  if (errors.every(isStartFailure) && errors[0] !== undefined) return notStarting(errors[0]);
  const message = errors.find(isSettingError);
  return message === undefined ? undefined : { code: "misconfigured", message };
}

/** The exception is only among the facts, because it can quote SQL, and a message is safe to show. */
function notStarting(reason: string): FinalError {
  const message =
    "The state machine fails at its start, which was undone. The exception is in facts.reason. Deploy code that starts.";
  return { code: "misconfigured", message, facts: { reason } };
}

/** The leader, or the reason why none was found. */
export interface Discovered {
  readonly leader: MemberSpecification | undefined;
  readonly failure: Failure;
  /** Whether the platform has too many calls queued for a node, and did not deliver this one. */
  readonly overloaded: boolean;
  readonly platform: PlatformRefusal | undefined;
  /** The nodes that responded, first the one that an operator has chosen as leader, and last those of an earlier group. */
  readonly answered: readonly MemberSpecification[];
  readonly failed: readonly Unserved[];
  /** The leader that they have named, if it has not responded as leader itself. */
  readonly silent: string | null;
  /** Whether any voter has responded as quiescent. */
  readonly isResting: boolean;
  /** The `silent` node, if it has responded as a quiescent voter. It has then lost its leadership at a restart. */
  readonly restarted: MemberSpecification | undefined;
  /** Whether most voters have responded as members. */
  readonly hasMajority: boolean;
  /** Whether most voters can't read what a later release has stored. */
  readonly isRolledBack: boolean;
  /** The exception with which so many voters fail to create their state machine that the others are no majority. */
  readonly startFailure?: string | undefined;
}

export function afterDiscovery(state: RetryState, found: Discovered, passedMs: number): RetryDecision {
  if (found.isRolledBack) return { state, next: rolledBack };
  if (found.startFailure !== undefined) return { state, next: notStarting(found.startFailure) };
  const startFailure = found.answered.length === 0 ? startError(found.failed) : undefined;
  if (startFailure !== undefined || found.leader !== undefined) return { state, next: startFailure ?? "retry" };
  const { failure, silent, platform = state.platform } = found;
  const isDeleted = failure === "group_deleted";
  // If a leader is named, the reason why the last attempt failed stays the most precise one.
  const cause = (silent === null || isDeleted) && { failure, reason: undefined };
  // The node that the platform has refused may be the leader.
  const overload = found.overloaded && !isDeleted && ({ failure: "overloaded", reason: overloadMessage } as const);
  // Nodes that do not respond may be overloaded, so the next discovery waits longer for them.
  const isSlow = silent === null ? failure === "unavailable" : passedMs >= maxElectionMs;
  const discoveryLimitMs = Math.min(maxDiscoveryMs, state.discoveryLimitMs * (isSlow ? 2 : 1));
  return {
    state: { ...state, ...cause, ...overload, platform, discoveryLimitMs },
    next: isDeleted || found.platform?.isLasting === true ? "giveUp" : "retry",
  };
}

/** Whether the group may have moved to nodes that only its records name. A short request must have time left for those. */
export function needsRecords({ answered, leader }: Discovered, passedMs: number, timeoutMs: number): boolean {
  // The time of two discoveries that no node answers. The third would take longer than both.
  const usualMs = answered.length === 0 ? 3 * firstDiscoveryMs : maxElectionMs;
  return leader === undefined && passedMs >= Math.min(usualMs, Math.max(timeoutMs / 4, firstDiscoveryMs / 2));
}

/** What an isolate has learned while an attempt waits for its leader. */
export interface OpenAttempt {
  readonly kind: CallKind;
  readonly passedMs: number;
  readonly isDoubted: boolean;
  readonly hasSuccessor: boolean;
  readonly isDeposed: boolean;
  /** Whether such attempts may have taken all six calls, so that their caller can find no successor. */
  readonly isBlocking: boolean;
}

/** Whether the request stops waiting for this attempt, and makes another. */
export function abandons(attempt: OpenAttempt): boolean {
  const { kind, hasSuccessor } = attempt;
  if (kind === "commandStream" || !callKinds[kind].mayRepeat) return false;
  // A confirmation has no outcome that only this node can return.
  if (hasSuccessor && (attempt.isDoubted || kind === "confirmation")) return true;
  return (attempt.isDeposed || attempt.isBlocking) && attempt.passedMs >= maxDeposedMs;
}
