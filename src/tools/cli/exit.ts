/** The exit codes of `raftctl`, and the errors that lead to them. */

import { CommanderError } from "commander";
import { messageOf as clientSentenceOf } from "../../client/base/errors.ts";
import { RaftError } from "../../client/index.ts";

/** Documented in docs/reference/raftctl.md. */
export const exitCode = {
  done: 0,
  /** The server refused the request, which had no effect. */
  refused: 1,
  /** The arguments or the input file are wrong. */
  usage: 2,
  /** The key is missing, a condition does not hold, or another client has the lock. */
  unmet: 3,
  /** No server or no leader responds. A retry may succeed. */
  unavailable: 4,
  /** The token is missing, wrong or not allowed to do this. */
  denied: 5,
  /** The write may have taken effect, or a part of it has. */
  ambiguous: 6,
  /** The output could not be written. A write to the store may have taken effect. */
  output: 7,
} as const;

/** An error that the user can act on. */
export class CliError extends Error {
  override readonly name = "CliError";
  readonly exitCode: number;
  readonly hint: string;

  constructor(message: string, code: number, hint = "") {
    super(message);
    this.exitCode = code;
    this.hint = hint;
  }
}

/** A command has failed after some of its writes. */
export class PartlyDone extends RaftError {
  /** The progress so far, and how to continue. */
  readonly hint: string;

  constructor(code: string, message: string, hint: string) {
    super(code, message, { ambiguous: true });
    this.hint = hint;
  }
}

const unmet = new Set([
  "key_not_found",
  "lease_not_found",
  "not_found",
  "unknown_node",
  "precondition_failed",
  "failed_precondition",
  "number_below_min",
  "number_above_max",
  "lock_held",
  "lock_not_held",
  "not_elected",
  "compacted",
]);
const unavailable = new Set(["unreachable", "unavailable", "no_leader", "timeout", "overloaded", "transfer_failed"]);
const denied = new Set(["unauthorized", "forbidden", "no_token_configured"]);

/**
 * Shortens a word of the command line for an error message. The value in `--name=value` or `-pvalue` may be secret, and
 * errors end up in logs.
 */
export function withoutValue(word: string): string {
  // In `--tokenSECRET` the user has forgotten a space, so the rest is hidden. A rest of one or two characters, as in
  // `--tokens`, is taken for a misspelling.
  if (/^--token[^=:\s]{3}/.test(word)) return "--token…";
  const isShortForm = /^-[a-z]./is.test(word) && !/^-[a-z-]+=[^=]/.test(word);
  return isShortForm ? `${word.slice(0, 2)}…` : word.replace(/(?<=\S[=:\s]).+/s, "…");
}

/** The message of an error, without its code. */
export function messageOf(error: unknown): string {
  if (error instanceof RaftError) return clientSentenceOf(error);
  if (error instanceof CommanderError) return error.message.replace(/(?<=^error: unknown \w+ ').*(?=')/s, withoutValue);
  return error instanceof Error ? error.message : String(error);
}

export function exitCodeOf(error: unknown): number {
  if (error instanceof CommanderError) return exitCode.usage;
  if (error instanceof CliError) return error.exitCode;
  if (!(error instanceof RaftError)) return exitCode.refused;
  if (error.ambiguous) return exitCode.ambiguous;
  if (unmet.has(error.code)) return exitCode.unmet;
  if (unavailable.has(error.code)) return exitCode.unavailable;
  return denied.has(error.code) ? exitCode.denied : exitCode.refused;
}
