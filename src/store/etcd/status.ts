/**
 * The errors of etcd's API: gRPC codes, HTTP statuses and texts.
 *
 * etcd's clients decide by the code, and often by the exact text, whether to retry, to authenticate again or to give
 * up. So `statusOf` translates an error of the store into the one that etcd would return, if etcd has one. It must also
 * keep a write whose outcome is unknown from looking like a refusal.
 */

import { ApiError, type ErrorCode, logBug } from "../../group/base/errors.ts";
import { httpAdvice } from "../http/advice.ts";

/** gRPC codes by name, with the HTTP status that etcd's gateway returns for each. */
const codes = {
  unknown: { code: 2, httpStatus: 500 },
  invalidArgument: { code: 3, httpStatus: 400 },
  notFound: { code: 5, httpStatus: 404 },
  permissionDenied: { code: 7, httpStatus: 403 },
  resourceExhausted: { code: 8, httpStatus: 429 },
  /** As in etcd 3.4. Later versions return 400, which some clients treat as a malformed request. */
  failedPrecondition: { code: 9, httpStatus: 412 },
  outOfRange: { code: 11, httpStatus: 400 },
  unimplemented: { code: 12, httpStatus: 501 },
  unavailable: { code: 14, httpStatus: 503 },
  unauthenticated: { code: 16, httpStatus: 401 },
} as const;

export type StatusCode = keyof typeof codes;

/** The reason phrases of the HTTP statuses that can end a stream, for `streamBody`. */
const reasonPhrases: Readonly<Record<number, string>> = {
  400: "Bad Request",
  401: "Unauthorized",
  403: "Forbidden",
  404: "Not Found",
  412: "Precondition Failed",
  429: "Too Many Requests",
  500: "Internal Server Error",
  503: "Service Unavailable",
};

/**
 * An error for the client. Clients compare the texts of errors, so an error that etcd also has must have etcd's exact
 * text.
 */
export class StatusError extends Error {
  override readonly name = "StatusError";
  readonly code: StatusCode;

  constructor(code: StatusCode, message: string) {
    super(message);
    this.code = code;
  }

  get httpStatus(): number {
    return codes[this.code].httpStatus;
  }

  /** The body of an error response. etcd 3.6 and later leave `error` out. */
  body(): unknown {
    return { error: this.message, message: this.message, code: codes[this.code].code };
  }

  /** The last line of a stream, in the format before etcd 3.6 and in the later one. */
  streamBody(): unknown {
    const { code, httpStatus } = codes[this.code];
    const legacy = { grpc_code: code, http_code: httpStatus, http_status: reasonPhrases[httpStatus] };
    return { error: { ...legacy, message: this.message, code } };
  }
}

export function invalidArgument(message: string): StatusError {
  return new StatusError("invalidArgument", message);
}

export function unimplemented(what: string): StatusError {
  return new StatusError("unimplemented", `etcdserver: ${what}`);
}

type Row = readonly [code: StatusCode, text: string];

/** Errors that have an equivalent in etcd. The others keep our texts, which are more specific. */
const etcdTexts: Partial<Record<ErrorCode, Row>> = {
  duplicate_key: ["invalidArgument", "etcdserver: duplicate key given in txn request"],
  too_many_operations: ["invalidArgument", "etcdserver: too many operations in txn request"],
  compacted: ["outOfRange", "etcdserver: mvcc: required revision has been compacted"],
  future_revision: ["outOfRange", "etcdserver: mvcc: required revision is a future revision"],
  unauthorized: ["unauthenticated", "etcdserver: invalid auth token"],
  forbidden: ["permissionDenied", "etcdserver: permission denied"],
  lease_not_found: ["notFound", "etcdserver: requested lease not found"],
  lease_exists: ["failedPrecondition", "etcdserver: lease already exists"],
  key_not_found: ["invalidArgument", "etcdserver: key not found"],
  too_large: ["invalidArgument", "etcdserver: request is too large"],
  overloaded: ["resourceExhausted", "etcdserver: too many requests"],
  store_full: ["resourceExhausted", "etcdserver: mvcc: database space exceeded"],
  no_leader: ["unavailable", "etcdserver: no leader"],
  timeout: ["unavailable", "etcdserver: request timed out"],
  unavailable: ["unavailable", "etcdserver: request timed out, possibly due to connection lost"],
  unknown_node: ["notFound", "etcdserver: member not found"],
  member_exists: ["failedPrecondition", "etcdserver: Peer URLs already exists"],
  role_unchanged: ["failedPrecondition", "etcdserver: can only promote a learner member"],
  not_caught_up: ["failedPrecondition", "etcdserver: can only promote a learner member which is in sync with leader"],
  too_many_members: ["failedPrecondition", "etcdserver: too many learner members in cluster"],
  quorum_at_risk: ["failedPrecondition", "etcdserver: re-configuration failed due to not enough started members"],
  not_a_voter: ["failedPrecondition", "etcdserver: bad leader transferee"],
  transfer_failed: ["unavailable", "etcdserver: request timed out, leader transfer took too long"],
};

/** Codes of the errors that keep our text. */
const ownTextCodes: Partial<Record<ErrorCode, StatusCode>> = {
  answer_too_large: "resourceExhausted",
  group_not_found: "notFound",
  too_many_leases: "resourceExhausted",
  too_many_keys: "resourceExhausted",
  quota_exceeded: "resourceExhausted",
  invalid_group: "invalidArgument",
  group_deleted: "notFound",
  invalid_body: "invalidArgument",
  unsupported_encoding: "invalidArgument",
  invalid_change: "invalidArgument",
  no_token_configured: "permissionDenied",
  misconfigured: "unavailable",
  awaits_restore: "unavailable",
  node_unreachable: "unavailable",
  change_pending: "failedPrecondition",
  joint_change: "failedPrecondition",
  transferring: "failedPrecondition",
  no_voters: "failedPrecondition",
  two_voters: "failedPrecondition",
  node_in_use: "failedPrecondition",
  region_conflict: "failedPrecondition",
};

/** For requests that may have taken effect. After this text, clients read back what they wrote. */
const inDoubt: Row = ["unavailable", "etcdserver: request timed out, possibly due to previous leader failure"];

/** Errors whose texts leave the outcome open. Clients take any other one for a refusal. */
const uncertain: ReadonlySet<ErrorCode> = new Set(["timeout", "unavailable", "transfer_failed"]);

/** etcd's calls take no `force`. */
const etcdAdvice = { ...httpAdvice, canForceChange: false };

export function statusOf(error: unknown): StatusError {
  if (error instanceof StatusError) return error;
  if (!(error instanceof ApiError)) {
    logBug(error);
    return new StatusError("unknown", "etcdserver: internal error");
  }
  const text = error.ambiguous && !uncertain.has(error.code) ? inDoubt : etcdTexts[error.code];
  // If a limit of the platform is the cause, our message is appended, because no other field can report it. That is not
  // done if the outcome is unknown, because clients then need etcd's exact text.
  if (text?.[0] === "unavailable" && !error.ambiguous && "platform" in error.facts) {
    return new StatusError("unavailable", `${text[1]}: ${error.messageIn(etcdAdvice)}`);
  }
  if (text !== undefined) return new StatusError(...text);
  return new StatusError(ownTextCodes[error.code] ?? "unknown", `etcdserver: ${error.messageIn(etcdAdvice)}`);
}
