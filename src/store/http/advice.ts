/** The advice for callers that write URLs and headers. */

import { type Advice, type ErrorMessage, spell } from "../../group/base/advice.ts";
import type { ApiError } from "../../group/base/errors.ts";
import { type Statement, term, type Term } from "../model/terms.ts";

/** The advice of a door that takes idempotency keys under this name. */
export function keyAdvice(key: string): Pick<Advice, "key" | "retry"> {
  return {
    key,
    retry: (isRepeatable) =>
      isRepeatable ? `Retry with the same ${key} to get its result.` : `Writes with an ${key} can be retried safely.`,
  };
}

/** The advice of the HTTP API, with the `mark` of `door`. It is for a message that has these words at every door. */
export function asHttp(door: Pick<Advice, "mark">): Advice {
  return {
    ...keyAdvice("Idempotency-Key"),
    ...(door.mark && { mark: door.mark }),
    minIndex: "min_index and X-Raft-Bookmark",
    force: term(door, "flag", "force"),
    canForceChange: true,
    checkMembers: "Check with GET cluster/members of this group.",
    remedies: {
      forbidden: () => term(door, "get_token"),
      invalid_name: () => "In a URL, percent-encode it, with a slash as %2F.",
      group_not_found: (group) =>
        `${term(door, "put_group", group)} creates it. An object or a state machine has a name such as BINDING/${group}.`,
    },
  };
}

export const httpAdvice = asHttp({});

/** The first code of Unicode's private use area. The API's terms begin with no such character. */
const firstMarker = 0xe000;

/**
 * Spells a message, and finds its terms. For that it spells the message again, with each term's number in place of its
 * first character. The two texts differ only there, whatever a user's key in them contains.
 */
export function statementOf(text: ErrorMessage, advice = httpAdvice): Statement {
  const message = spell(text, advice);
  const used: object[] = [];
  const mark: Advice["mark"] = (one) => String.fromCharCode(firstMarker + used.push(one) - 1) + one.text.slice(1);
  const marked = spell(text, advice === httpAdvice ? asHttp({ mark }) : { ...advice, mark });
  if (marked === message) return { message };
  const terms: Term[] = [];
  for (let at = 0; at < message.length; at += 1) {
    if (marked[at] !== message[at]) terms.push({ ...used[marked.charCodeAt(at) - firstMarker], at } as Term);
  }
  return { message, terms };
}

export function errorJson(error: ApiError, advice = httpAdvice): object {
  const { message, terms } = statementOf((door) => error.messageIn(door), advice);
  return { code: error.code, message, ambiguous: error.ambiguous, ...error.facts, ...(terms && { terms }) };
}

export function warningJson(text: ErrorMessage): object {
  const { message, terms } = statementOf(text);
  return { warning: message, ...(terms && { warning_terms: terms }) };
}

export function lossesJson(losses: readonly Statement[]): object {
  const hasTerms = losses.some(({ terms = [] }) => terms.length > 0);
  return {
    ...(losses.length > 0 && { losses: losses.map(({ message }) => message) }),
    ...(hasTerms && { loss_terms: losses.map(({ terms = [] }) => terms) }),
  };
}
