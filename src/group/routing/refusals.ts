/**
 * Maps the refusal of a node to the next step of the Worker and the error for the client.
 *
 * A node refuses a call with a code such as `not_leader`. The table here says for each code whether another attempt can
 * help, and what the code shows about the leader. A `final` error ends the request at once, and a `failure` is what the
 * client gets if the time runs out.
 */

import type { Refusal, RefusalCode } from "../../node/protocol/calls.ts";
import { isAccountLimit, platformRefusalOf } from "../../node/protocol/platform-refusals.ts";
import { type ErrorCode, isMembershipRefusal, withPeriod } from "../base/errors.ts";
import { overrideEnding, overrides } from "../../node/protocol/membership.ts";
import type { ErrorMessage } from "../base/advice.ts";

/** The reason for a failed attempt that may be retried. */
export type Failure = "no_leader" | "timeout" | "unavailable" | "group_deleted" | "overloaded";

export const failureMessages: Readonly<Record<Failure, string>> = {
  no_leader: "No reachable node knows a leader. An election may be in progress, or too few nodes are reachable.",
  timeout: "The request was not served in time.",
  unavailable: "No node responded in time.",
  group_deleted: "This group was deleted.",
  overloaded: "Too many large requests are in progress. Try again later.",
};

export const overloadMessage = "This group has more requests than it can answer in time. Try again later.";

export interface Handling {
  /** The error if no later attempt succeeds. */
  readonly failure: Failure;
  /** Whether the node's message replaces that of `failure`. */
  readonly hasReason?: true;
  /**
   * What the refusal shows about a node that was called as the leader. `other`: it does not lead. `uncertain`: it may
   * have lost the leadership.
   */
  readonly leader?: "other" | "uncertain";
  /** Whether the node repeats the refusal until an operator intervenes. */
  readonly isLasting?: true;
  /** The error that ends the request, given the node's reason. */
  readonly final?: (reason: string) => FinalError;
  /** Whether `final` holds for this node only. Another one may serve a read. */
  readonly isLocal?: true;
}

export interface FinalError {
  readonly code: ErrorCode;
  readonly message: ErrorMessage;
  readonly facts?: Readonly<Record<string, unknown>>;
}

const failure = "unavailable";
const passedOn = (code: ErrorCode): Handling => ({
  failure,
  final: (reason) => ({ code, message: withPeriod(reason) }),
});

const handlings: Readonly<Partial<Record<RefusalCode, Handling>>> = {
  not_leader: { failure: "no_leader", leader: "other" },
  joining: { failure, leader: "other" },
  removed: { failure, leader: "other", isLasting: true },
  fenced: { failure, leader: "other", isLasting: true },
  deleted: { failure: "group_deleted", leader: "other", isLasting: true },
  superseded: { failure: "no_leader", hasReason: true },
  timeout: { failure: "timeout", leader: "uncertain", hasReason: true },
  no_memory: { failure: "overloaded" },
  slow_read: { failure: "timeout", hasReason: true },
  held: { failure: "timeout", hasReason: true },
  overloaded: { failure: "overloaded" },
  bad_request: {
    failure,
    isLocal: true,
    isLasting: true,
    final: () => ({ code: failure, message: "The leader runs another version, which does not support this call." }),
  },
  too_large: {
    failure,
    final: (reason) => ({ code: "too_large", message: `${withPeriod(reason)} Split the request.` }),
  },
  outcome_unknown: { failure, final: () => ({ code: failure, message: "The leader's response was lost." }) },
  other_machine: passedOn("misconfigured"),
  misconfigured: passedOn("misconfigured"),
  awaits_restore: passedOn("awaits_restore"),
  group_not_found: passedOn("group_not_found"),
  store_full: passedOn("store_full"),
  read_failed: { failure, final: failedRead },
  data_disputed: passedOn("data_disputed"),
  command_failed: {
    failure,
    final: (reason) => ({
      code: "command_failed",
      message: `The command was undone, because apply() threw ${withPeriod(reason)}`,
      facts: { reason },
    }),
  },
  future_index: passedOn("future_index"),
  quota_exceeded: passedOn("quota_exceeded"),
};

function failedRead(reason: string): FinalError {
  const platform = platformRefusalOf(reason);
  if (platform === undefined || !isAccountLimit(platform)) return { code: "read_failed", message: withPeriod(reason) };
  return { code: failure, message: platform.sentence, facts: { platform: platform.limit } };
}

function isOverridable(code: string): code is keyof typeof overrides {
  return Object.hasOwn(overrides, code);
}

/** A node does not know the caller's door, so the door's own sentence about `force` takes the place of the node's. */
function overridable(code: keyof typeof overrides, reason: string): ErrorMessage {
  const ending = overrideEnding(code);
  if (!reason.endsWith(ending)) return withPeriod(reason);
  const cause = reason.slice(0, -ending.length);
  return ({ force, canForceChange }) => (canForceChange ? `${cause} ${overrides[code](force)}` : cause);
}

/** A newer node may refuse with a code that is unknown here. Such a call is retried. */
export function handlingOf(code: RefusalCode): Handling {
  if (isOverridable(code)) return { failure, final: (reason) => ({ code, message: overridable(code, reason) }) };
  if (isMembershipRefusal(code)) return passedOn(code);
  return (Object.hasOwn(handlings, code) ? handlings[code] : undefined) ?? { failure };
}

/** The error for a refusal of the leader that another attempt would not change. Undefined for other refusals. */
export function finalError({ code, message }: Pick<Refusal, "code" | "message">): FinalError | undefined {
  return handlingOf(code).final?.(message);
}

/** The node's reason as a message for the client, if it is more precise than the message of its `failure`. */
export function reasonOf({ code, message }: Pick<Refusal, "code" | "message">): string | undefined {
  if (code === "overloaded") return `This group is overloaded: ${withPeriod(message)} Try again later.`;
  if (handlingOf(code).hasReason !== true || message === "") return undefined;
  return withPeriod(message.charAt(0).toUpperCase() + message.slice(1));
}

/** The error for any refusal of the leader, if no further attempt follows. */
export function lastError(refusal: Pick<Refusal, "code" | "message">): FinalError {
  const code = handlingOf(refusal.code).failure;
  return finalError(refusal) ?? { code, message: reasonOf(refusal) ?? failureMessages[code] };
}
