/** Errors of the binding, which reach other Workers without their class. */

import { ApiError, type ErrorCode, internalError } from "../../group/base/errors.ts";
import { SentWrites } from "../../group/client/sent-writes.ts";
import { showsEffect } from "../service/answers.ts";
import { keyAdvice } from "../http/advice.ts";
import { type Advice, plainAdvice } from "../../group/base/advice.ts";

export const bindingAdvice: Advice = {
  ...plainAdvice,
  ...keyAdvice("idempotencyKey"),
  minIndex: "A bookmark",
  canForceChange: true,
  checkMembers: "Check with listMembers() of RaftAdmin.",
  remedies: { group_not_found: (group) => `new RaftAdmin(connect()).putGroup("${group}") creates it.` },
};

/**
 * The error that a binding throws. If the caller's compatibility date is 2026-04-21 or later, it receives an `Error`
 * with this name, message and properties (tried in workerd on 2026-11-21). With an older date it receives only the
 * message, which therefore begins with the code.
 */
export class RaftError extends Error {
  override readonly name = "RaftError";
  readonly code: ErrorCode;
  /** True if the request may still take effect. */
  readonly ambiguous: boolean;
  /** Details for this code, such as `compact_revision`. */
  readonly facts: Readonly<Record<string, unknown>>;

  constructor({ code, ambiguous, facts }: ApiError, message: string) {
    super(message);
    this.code = code;
    this.ambiguous = ambiguous;
    this.facts = facts;
  }
}

/** An error in the words of Workers KV. Its `cause` is thrown to the caller unchanged. */
export class KvError extends Error {
  override readonly cause: Error;

  constructor(cause: Error) {
    super(cause.message);
    this.cause = cause;
  }
}

/** Runs `work` and replaces its errors with public ones. No other detail of an error may leave this Worker. */
export async function withPublicErrors<Value>(
  work: (writes: SentWrites) => Promise<Value>,
  toError: (error: ApiError) => Error = raftErrorOf,
): Promise<Value> {
  const writes = new SentWrites(showsEffect);
  try {
    return await work(writes);
  } catch (error) {
    if (error instanceof KvError) throw error.cause;
    throw toError(error instanceof ApiError ? writes.qualify(error) : internalError(error, "POST"));
  }
}

function raftErrorOf(error: ApiError): RaftError {
  const message = error.messageIn(bindingAdvice);
  return new RaftError(error, `${error.code}: ${message}`);
}
