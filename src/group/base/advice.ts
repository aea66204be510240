/**
 * The advice that follows the cause of an error.
 *
 * What to do about an error depends on how the caller came: by HTTP, a binding or a stub. Each such door has its own
 * `Advice`.
 */

/** The error codes whose remedy depends on the door. */
type RemediedCode = "forbidden" | "invalid_name" | "group_not_found";

export interface Advice {
  /** The door's name for an idempotency key. */
  readonly key: string;
  /** Its names for what makes a read wait for an index. */
  readonly minIndex: string;
  /** How a caller overrides a refusal. */
  readonly force: string;
  /** Whether a change of members takes `force` too. */
  readonly canForceChange: boolean;
  /** What to do about a write that may still take effect. */
  readonly retry: (isRepeatable: boolean) => string;
  /** The same for a change of members. */
  readonly checkMembers: string;
  /** What follows the cause of an error, by its code. `subject` is what the error is about, such as a group. */
  readonly remedies?: Readonly<Partial<Record<RemediedCode, (subject: string) => string>>>;
  /** Returns what stands for a term in the message. Only the door that lists the terms of a message has it. */
  readonly mark?: (term: { readonly name: string; readonly subject: string; readonly text: string }) => string;
}

/** For a program that calls the library itself. `ApiError.message` has this advice. */
export const plainAdvice: Advice = {
  key: "idempotency key",
  minIndex: "minIndex",
  force: "{ force: true }",
  canForceChange: false,
  // Without a key, a repetition is a new call, and could take effect twice.
  retry: () => "Read the state before you call again.",
  checkMembers: "Check the members of this group.",
};

export type ErrorMessage = string | ((advice: Advice) => string);

export function spell(message: ErrorMessage, advice = plainAdvice): string {
  return typeof message === "string" ? message : message(advice);
}

/** A cause, followed by the door's remedy for the code, if it has one. */
export function withRemedy(code: RemediedCode, cause: ErrorMessage, subject = ""): ErrorMessage {
  return (advice) => {
    const remedy = advice.remedies?.[code]?.(subject);
    return remedy === undefined ? spell(cause, advice) : `${spell(cause, advice)} ${remedy}`;
  };
}
