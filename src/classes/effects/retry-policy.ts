/** Decides when a failed effect is tried again, and when its retries end. */

import type { FailureCause } from "./attempts.ts";
import type { PlainEffect } from "./effect.ts";
import { failedAgain, type Failure } from "./failures.ts";

/** What the library stores with an effect. An effect that 0.10.0 has recorded has none of these fields. */
export interface Terms {
  readonly createdMs?: number;
  /** For how long it is retried from its first attempt. Null if the program has set no limit. */
  readonly withinMs?: number | null;
  /** How many idempotency keys the receiver has refused for good (`FailureCause.spendsKey`). */
  readonly spentKeys?: number;
  /** Why it was last set aside. An export carries this, unlike the rows of `Failures`. */
  readonly aside?: Omit<Failure, "nextMs">;
}

export interface Retried {
  readonly effect: PlainEffect;
  readonly terms: Terms;
  /** The method that awaits its result, as `packThen` returns it. */
  readonly method: string | null;
  /** When 0.10.0 gives it up, on the clock that methods see. This release never does so earlier. */
  readonly endsMs: number;
  /** How many tries its queue has had since the last result, including this try. */
  readonly tries: number;
}

export interface EffectFailure extends Failure {
  /** When its retries end. Null for never. */
  readonly endsMs: number | null;
  /** For how long the receiver has answered with errors, without its outages. */
  readonly erringMs: number;
  /** The time of the last attempt, if the receiver has answered it with an error. */
  readonly erredAtMs?: number;
  /** The end of the pause that the receiver has asked for. */
  readonly notBeforeMs?: number;
}

export const defaultWithinMs = 3_600_000;
const firstPauseMs = 1000;
const maxPauseMs = 600_000;
const maxErringMs = 3_600_000;
/**
 * An object, a state machine and the store recognize a repeated call for a day. An attempt can begin half an hour late,
 * and clocks differ.
 */
export const onceWithinMs = 23 * 3_600_000;
const neverMs = 1000 * 365 * 86_400_000;

/** Returns the time for the column `ends_ms` of an effect that is recorded now. */
export function storedEndMs(effect: PlainEffect, withinMs: number | null, timeMs: number): number {
  return timeMs + (withinMs ?? ("object" in effect || "store" in effect ? onceWithinMs : neverMs));
}

/**
 * Returns until when an effect that must happen once can be sent. That counts from its call, because a lost leader can
 * have sent it without a trace.
 */
export function onceUntilMs({ endsMs, terms: { createdMs = -Infinity } }: Retried): number {
  return Math.max(endsMs, createdMs + onceWithinMs);
}

/** Whether the effect is set aside, and not given up. 0.10.0 has not stored whether the program has chosen a limit. */
export function isKept({ method, terms }: Retried): boolean {
  return method === null && typeof terms.withinMs !== "number";
}

export function failureAfter(
  due: Retried,
  earlier: EffectFailure | undefined,
  { reason, kind, retryAfterMs = 0 }: FailureCause,
  timeMs: number,
): EffectFailure {
  const { withinMs = -Infinity } = due.terms;
  const endsMs = withinMs === null ? null : Math.max(due.endsMs, (earlier?.sinceMs ?? timeMs) + withinMs);
  const pauseMs = Math.max(retryAfterMs, Math.min(firstPauseMs * 2 ** Math.min(due.tries - 1, 20), maxPauseMs));
  // The last try comes when the time ends. Only an effect without a place to be set aside in goes on beyond it.
  const leftMs = endsMs !== null && endsMs > timeMs ? endsMs - timeMs : Infinity;
  const erredForMs = kind === "error" ? timeMs - (earlier?.erredAtMs ?? timeMs) : 0;
  return {
    ...failedAgain(earlier, reason, timeMs, Math.min(pauseMs, leftMs)),
    endsMs,
    erringMs: (earlier?.erringMs ?? 0) + erredForMs,
    ...(kind === "error" && { erredAtMs: timeMs }),
    ...(retryAfterMs > 0 && { notBeforeMs: timeMs + retryAfterMs }),
  };
}

/** Whether the effect gets no further attempt after this failure. */
export function isOver(due: Retried, failure: EffectFailure, { kind }: FailureCause, timeMs: number): boolean {
  if (kind === "final" || timeMs >= (failure.endsMs ?? Infinity)) return true;
  return kind === "error" && isKept(due) && failure.erringMs >= maxErringMs;
}

/** Whether the retries end before the receiver wants another attempt. */
export function endsInPause({ nextMs, notBeforeMs = 0 }: EffectFailure): boolean {
  return notBeforeMs > nextMs;
}
