/** The error of all calls of the client. */

/**
 * The codes that the client adds to those of the store.
 *
 * - `unreachable`: there was no response, because no server runs at the address or the connection broke.
 * - `unexpected_response`: something other than the store responded, such as a sign-in page. Check the URL.
 * - `aborted`: your `signal` was aborted. If its reason is a timeout, the code is `timeout` instead.
 */
export type ClientCode = "unreachable" | "unexpected_response" | "aborted";

export interface ErrorDetails {
  readonly ambiguous?: boolean;
  readonly facts?: Readonly<Record<string, unknown>>;
  readonly cause?: unknown;
}

/**
 * The error of every call. Its `message` begins with its `code`. A method names only the codes that are specific to it.
 * Any call can also fail because of its arguments, its token or group, an outage or a full store: see
 * docs/reference/errors.md.
 *
 * After a temporary error, the client retries until its timeout. It then throws the last attempt's error, or the one
 * before if the last attempt merely ran out of time. If your `signal` ends the call, `facts.earlier` has the message
 * of the last failed attempt.
 */
export class RaftError extends Error {
  /** Always `"RaftError"`. */
  override readonly name = "RaftError";
  /** A code of the store, such as `precondition_failed`, or a {@link ClientCode}. A {@link Collection} has three more. */
  readonly code: string;
  /** True if a write may have taken effect, or still may. See docs/build/retries.md. */
  readonly ambiguous: boolean;
  /** Details for this code, such as `compact_revision`. */
  readonly facts: Readonly<Record<string, unknown>>;

  /** The message is the code, a colon and the given text. @hidden */
  constructor(code: string, message: string, { ambiguous = false, facts = {}, cause }: ErrorDetails = {}) {
    super(`${code}: ${message}`, cause === undefined ? undefined : { cause });
    this.code = code;
    this.ambiguous = ambiguous;
    this.facts = facts;
  }
}

export function hasCode(error: unknown, ...codes: string[]): error is RaftError {
  return error instanceof RaftError && codes.includes(error.code);
}

/** The message without its code. */
export function messageOf({ code, message }: RaftError): string {
  return message.slice(code.length + 2);
}

/** Whether another attempt may soon succeed. */
export function isTransient(error: RaftError): boolean {
  // If the caller's own request has used up its subrequests, no retry can succeed. If the store's request has, the
  // error has another code, and a retry gets new subrequests.
  const isLasting = isOfAccount(error) || (error.code === "unreachable" && error.facts["platform"] === "subrequests");
  return isUnserved(error) && !isLasting;
}

/** Whether Cloudflare refuses all calls of the account, until the next day or until its owner raises a limit. */
export function isOfAccount({ facts }: RaftError): boolean {
  return facts["platform"] === "quota" || facts["platform"] === "spending_limit";
}

/** Whether the request was not served at all, as opposed to being refused by the store. */
export function isUnserved({ code }: RaftError): boolean {
  return ["unreachable", "timeout", "unavailable", "no_leader", "overloaded"].includes(code);
}

/** Whether the client has lost its access, so that it can neither renew a lock nor see its release. */
export function isAccessLost(error: unknown): error is RaftError {
  return hasCode(error, "unauthorized", "forbidden", "group_deleted");
}

/**
 * The error of a call whose time is over, or whose signal was aborted.
 *
 * @param ambiguous whether a write had been sent
 */
export function endedError(signal: AbortSignal | undefined, ambiguous: boolean): RaftError {
  const cause: unknown = signal?.reason;
  const isTimeout = cause === undefined || (cause instanceof Error && cause.name === "TimeoutError");
  const outcome = ambiguous ? " The write may have taken effect." : "";
  const message = isTimeout ? "There was no response in time." : "The call was aborted.";
  return new RaftError(isTimeout ? "timeout" : "aborted", message + outcome, { ambiguous, cause });
}

/**
 * Adds the last failure of a call to the error with which its signal or its timer has ended it.
 *
 * @param earlier the message of that failure, if there was one
 */
export function withEarlier(error: RaftError, earlier: unknown): RaftError {
  if (typeof earlier !== "string") return error;
  const { code, ambiguous, facts, cause } = error;
  const message = `${messageOf(error)} An earlier attempt failed with ${earlier}`;
  return new RaftError(code, message, { ambiguous, cause, facts: { ...facts, earlier } });
}

/** A piece of a message that is in the language of the HTTP API, such as the path of a field. */
interface Term {
  readonly name: string;
  readonly text: string;
  readonly at: number;
}

/** A message of the server, and the terms that the server lists with it. */
interface Statement<Listed = Term> {
  readonly message: string;
  readonly terms?: readonly Listed[] | undefined;
}

/** The statement of each error of the server. The key is the error's `facts`, which a copy of the error shares. */
export const statements = new WeakMap<object, Statement>();

/** Puts other words in the place of the terms. An empty text leaves a term out. */
export function withWords<Listed extends Term>(
  { message, terms = [] }: Statement<Listed>,
  wordsOf: (term: Listed) => string,
): Statement<Listed> {
  let [said, end] = ["", 0];
  const moved = terms.map((term) => {
    const text = wordsOf(term);
    const before = said + message.slice(end, term.at);
    [said, end] = [text === "" ? before.trimEnd() : before + text, term.at + term.text.length];
    return { ...term, text, at: said.length - text.length };
  });
  return { message: said + message.slice(end), terms: moved };
}

/**
 * Reads the JSON `{"code": …, "message": …, "ambiguous": …}` with further facts.
 *
 * @param rename translates the names of fields. `String` keeps those of the API
 */
export function errorOf(
  { code, message, ambiguous, terms, ...facts }: Readonly<Record<string, unknown>>,
  rename = inCallerNames,
): RaftError {
  const sent = { message: String(message), terms: terms as Term[] | undefined };
  const statement = withWords(sent, ({ name, text }) => (name === "field" ? rename(text) : text));
  statements.set(facts, statement);
  return new RaftError(String(code), statement.message, { ambiguous: ambiguous === true, facts });
}

/**
 * Returns the client's names for a path or a list of fields of the HTTP API. For example, `then[0].put.content_type`
 * becomes `success[0].put.contentType`.
 */
function inCallerNames(fields: string): string {
  return fields
    .replaceAll(/\bthen(?=\[|,)/g, "success")
    .replaceAll(/\belse(?=\[)|(?<=, )else/g, "failure")
    .replaceAll(/\bttl\b/g, "ttlMs")
    .replaceAll(/(?<=[a-z])_([a-z])/g, (_, letter: string) => letter.toUpperCase());
}
