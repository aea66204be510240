/** The error for a broken rule. */

/** The rules, named as in the Raft paper (figure 3) where it has them. */
export type Rule =
  | "election safety"
  | "one vote a term"
  | "durable before it leaves"
  | "log matching"
  | "leader completeness"
  | "state-machine safety"
  | "equal states"
  | "possible changes"
  | "answered changes"
  | "commit of the own term"
  | "committed on a quorum"
  | "monotone indexes"
  | "cluster time"
  | "exactly once"
  | "answers"
  | "timers"
  | "watches"
  | "linearizability"
  | "linearizable reads"
  | "stale reads"
  | "assertion of the core"
  | "liveness";

export class Violation extends Error {
  override readonly name = "Violation";
  readonly rule: Rule;
  /** The message without the name of the rule. */
  readonly detail: string;

  constructor(rule: Rule, message: string) {
    super(`${rule}: ${message}`);
    this.rule = rule;
    this.detail = message;
  }
}

/** Throws a `Violation` of the rule unless the condition holds. Only then is the message created. */
export function demand(condition: boolean, rule: Rule, message: () => string): asserts condition {
  if (!condition) throw new Violation(rule, message());
}
