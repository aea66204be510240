/** Puts raftctl's commands and options in the place of the HTTP API's terms, which the server lists with a message. */

import { messageOf, RaftError, withWords, statements } from "../../client/base/errors.ts";
import type { Statement, Term, TermName } from "../../store/model/terms.ts";
import { restoreCommandOf } from "./restore/advised-command.ts";

/** An empty text leaves the term out. */
type Words = Readonly<Record<TermName, (term: Term) => string>>;

const cliTerms: Words = {
  field: ({ text }) => text,
  flag: ({ subject }) => `--${subject.replaceAll("_", "-")}`,
  format: ({ subject }) => `--format ${subject}`,
  lease_ttl: ({ subject }) => `--lease-ttl ${subject}`,
  state: () => "--revision or --time",
  epoch: ({ subject }) => `--epoch ${subject}`,
  other_key: () => "leave out --continue",
  same_key: () => "",
  imported: ({ text }) => text,
  put_group: ({ subject }) => `\`raftctl group put ${subject}\``,
  first_use: () => "`raftctl group put` creates one.",
  get_token: () => "",
  get_cluster: () => "`raftctl status`",
  restore: restoreCommandOf,
};

/** A term of a later release stays as it is. @param special the words that differ for this message */
export function inCliTerms(statement: Statement, special: Partial<Words> = {}): string {
  const words: Partial<Words> = { ...cliTerms, ...special };
  return withWords(statement, (term) => words[term.name]?.(term) ?? term.text).message;
}

/** Like `inCliTerms`, for an error. The client may have put its own text around the server's message. */
export function withCliTerms(error: RaftError, special?: Partial<Words>): RaftError {
  const message = messageOf(error);
  for (let inner: unknown = error; inner instanceof RaftError; inner = inner.cause) {
    const sent = statements.get(inner.facts) as Statement | undefined;
    if (sent === undefined || !message.includes(sent.message)) continue;
    const start = message.indexOf(sent.message);
    const own = inCliTerms({ message, terms: sent.terms?.map((term) => ({ ...term, at: start + term.at })) }, special);
    return own === message ? error : new RaftError(error.code, own, error);
  }
  return error;
}

/** Separates a result from the terms of its warning and its losses, and returns those in raftctl's words. */
export function withoutTerms<Result extends { readonly warning?: string; readonly losses?: readonly string[] }>(
  sent: Result,
): { readonly result: Result; readonly warning: string; readonly losses: string[] } {
  const { warning_terms: terms, loss_terms: _, ...result } = sent as Result & ResultTerms;
  const warning = inCliTerms({ message: sent.warning ?? "", terms });
  return { result: result as unknown as Result, warning, losses: lossesIn(sent).map((loss) => inCliTerms(loss)) };
}

export function lossesIn({
  losses = [],
  loss_terms: terms,
}: { readonly losses?: readonly string[] } & ResultTerms): Statement[] {
  return losses.map((message, at) => ({ message, terms: terms?.[at] }));
}

/** The fields of a result that the client's types omit. */
interface ResultTerms {
  readonly warning_terms?: readonly Term[];
  readonly loss_terms?: readonly (readonly Term[])[];
}
