/** Errors of the public API: their codes and HTTP statuses. */

import type { MembershipRefusalCode } from "../../node/protocol/membership.ts";
import { logAccess } from "./log.ts";
import type { Position } from "./position.ts";
import { type Advice, type ErrorMessage, plainAdvice, spell } from "./advice.ts";

export const membershipStatus = {
  invalid_change: 400,
  not_confirmed: 400,
  unknown_node: 404,
  member_exists: 409,
  role_unchanged: 409,
  change_pending: 409,
  joint_change: 409,
  transferring: 409,
  no_voters: 409,
  too_many_members: 409,
  two_voters: 409,
  quorum_at_risk: 409,
  not_caught_up: 409,
  node_in_use: 409,
  region_conflict: 409,
  not_a_voter: 409,
  node_unreachable: 503,
  transfer_failed: 503,
} as const satisfies Record<MembershipRefusalCode, number>;

const statusOf = {
  invalid_key: 400,
  invalid_group: 400,
  invalid_name: 400,
  invalid_parameter: 400,
  invalid_header: 400,
  invalid_body: 400,
  unauthorized: 401,
  no_token_configured: 403,
  /** The caller is known, but may not do this. */
  forbidden: 403,
  not_found: 404,
  method_not_allowed: 405,
  precondition_failed: 412,
  too_large: 413,
  unsupported_encoding: 415,
  /** The group has not reached this index, so it cannot come from one of its responses. */
  future_index: 400,
  /** The group was recovered after it had returned this bookmark. */
  bookmark_lost: 409,
  group_deleted: 410,
  group_not_found: 404,
  duplicate_key: 400,
  too_many_operations: 400,
  answer_too_large: 400,
  /** The requested revision was compacted. */
  compacted: 410,
  future_revision: 400,
  lease_not_found: 404,
  lease_exists: 409,
  too_many_leases: 429,
  key_not_found: 404,
  not_a_number: 409,
  number_overflow: 409,
  number_below_min: 409,
  number_above_max: 409,
  idempotency_key_reused: 409,
  session_expired: 409,
  too_many_sessions: 429,
  /** An earlier attempt took effect, but its result is no longer stored. */
  result_forgotten: 410,
  too_many_keys: 429,
  quota_exceeded: 429,
  /** Other clients hold the lock or wait for it. */
  lock_held: 409,
  lock_not_held: 409,
  /** The candidate does not lead. */
  not_elected: 409,
  ...membershipStatus,
  /** The group still has a majority, so there is nothing to recover. */
  group_alive: 409,
  /** Another reachable node has a newer log than the chosen survivor. */
  newer_survivor: 409,
  /** No node has failed at this entry, or a node has applied it. */
  not_skippable: 409,
  /** The backup has effects that were pending. Its restore needs the choice to send or to drop them. */
  effects_pending: 409,
  overloaded: 429,
  /** The storage of a node is nearly full. Only writes that enlarge the store are refused. */
  store_full: 507,
  internal: 500,
  /** The state machine threw an error while it answered the read. */
  read_failed: 500,
  /** The nodes of your own state machine have different data, and no majority settles it. Call `$admin.chooseNode()`. */
  data_disputed: 503,
  /** The state machine threw an error while it applied the command, which was undone. */
  command_failed: 500,
  /** The method that an operator has called threw an error. */
  method_failed: 500,
  /** The group has started empty, although it or its deployment has a backup. An administrator must restore or accept it. */
  awaits_restore: 503,
  /** Nodes respond, but none knows a leader. */
  no_leader: 503,
  /** The request was not served in time. The message has the reason. */
  timeout: 503,
  /** None of the called nodes responded. */
  unavailable: 503,
  /** wrangler.toml lists no valid nodes. */
  misconfigured: 503,
} as const;

export type ErrorCode = keyof typeof statusOf;

export function statusOfCode(code: ErrorCode): number {
  return statusOf[code];
}

export interface ErrorDetails {
  /** True when the request may still take effect. */
  readonly ambiguous?: boolean;
  /** True when the error itself reports what became of the writes of its request, such as a place in a queue. */
  readonly isConclusive?: boolean;
  readonly headers?: Readonly<Record<string, string>>;
  /** The position of the node that responded. */
  readonly position?: Position | undefined;
  /** Details that a client may act on: further members of `error` in the body. */
  readonly facts?: Readonly<Record<string, unknown>>;
}

/** The error of a call of {@link ClusterClient}. Its message is safe to show to a client. */
export class ApiError extends Error {
  /** Always `"ApiError"`. */
  override readonly name = "ApiError";
  /** One of the codes in docs/reference/errors.md. */
  readonly code: ErrorCode;
  /** True if a command may have taken effect, or still may. */
  readonly ambiguous: boolean;
  /** @internal */
  readonly isConclusive: boolean;
  /** Headers for the HTTP response that reports the error. */
  readonly headers: Readonly<Record<string, string>>;
  /** The position in the log of the node that responded, if one did. */
  readonly position: Position | undefined;
  /** Details that depend on the code. */
  readonly facts: Readonly<Record<string, unknown>>;
  readonly #message: ErrorMessage;

  /** @hidden */
  constructor(code: ErrorCode, message: ErrorMessage, details: ErrorDetails = {}) {
    super(spell(message));
    this.#message = message;
    this.code = code;
    this.ambiguous = details.ambiguous ?? false;
    this.isConclusive = details.isConclusive ?? false;
    this.headers = details.headers ?? {};
    this.position = details.position;
    this.facts = details.facts ?? {};
  }

  /** @internal */
  messageIn(advice: Advice): string {
    return spell(this.#message, advice);
  }
}

export function hasCode(error: unknown, ...codes: readonly ErrorCode[]): boolean {
  return error instanceof ApiError && codes.includes(error.code);
}

/** For `catch`: returns undefined for an error with one of these codes, and throws any other. */
export function ignoring(...codes: readonly ErrorCode[]): (error: unknown) => undefined {
  return (error) => {
    if (!hasCode(error, ...codes)) throw error;
  };
}

/** For `catch`: returns an error with one of these codes, or with any code if none is given, and throws any other. */
export function returning(...codes: readonly ErrorCode[]): (error: unknown) => ApiError {
  return (error) => {
    if (error instanceof ApiError && (codes.length === 0 || codes.includes(error.code))) return error;
    throw error;
  };
}

export function groupDeleted(): ApiError {
  return new ApiError("group_deleted", "This group was deleted.");
}

export function inDoubt(error: ApiError): ApiError {
  if (error.ambiguous) return error;
  const { code, headers, position, facts } = error;
  const details = { ambiguous: true, headers, facts, position };
  const doubt = "The request may have taken effect, fully or in part.";
  return new ApiError(code, (advice) => `${error.messageIn(advice)} ${doubt}`, details);
}

export function rateExceeded(limit: number, position?: Position): ApiError {
  const facts = { unit: "requests_per_second", limit };
  return new ApiError("quota_exceeded", `This token may send ${limit} requests a second.`, { facts, position });
}

/** For `catch` at a door: rethrows an error with the door's advice for a write that may still take effect. */
export function advising(retry: string): (error: unknown) => never {
  return (error) => {
    if (!(error instanceof ApiError)) throw error;
    const message = error.messageIn({ ...plainAdvice, retry: () => retry });
    throw message === error.message ? error : new ApiError(error.code, message, error);
  };
}

/** Logs a bug in this code, and returns its public error. After one, the outcome of a write is unknown. */
export function internalError(cause: unknown, method: string): ApiError {
  logBug(cause);
  return new ApiError("internal", "Internal error: the server could not complete the request.", {
    ambiguous: method !== "GET" && method !== "HEAD",
  });
}

/** Clients get no details of a bug, so the log is its only trace. */
export function logBug(error: unknown): void {
  // The client has left.
  if (error instanceof Error && error.name === "AbortError") return;
  const stack = error instanceof Error ? (error.stack ?? null) : null;
  logAccess({ event: "internal_error", reason: String(error), stack });
}

/** Whether a node refused a membership change for a reason that the API returns as it is. */
export function isMembershipRefusal(code: string): code is MembershipRefusalCode {
  return Object.hasOwn(membershipStatus, code);
}

/** Ends a node's reason with a period. The first letter stays as it is: it may belong to a node's id. */
export function withPeriod(reason: string): string {
  return /[.!?]$/.test(reason) ? reason : `${reason}.`;
}

/** A response without a known meaning: the nodes run another version than this Worker. */
export function notUnderstood(details: Pick<ErrorDetails, "position" | "ambiguous"> = {}): ApiError {
  const advice = details.ambiguous === true ? " The request may have taken effect." : "";
  const message = `The nodes run another version, and this Worker cannot read their response.${advice}`;
  return new ApiError("unavailable", message, details);
}
