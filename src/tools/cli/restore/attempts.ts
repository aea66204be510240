/**
 * Retries the requests of a restore, and says how to resume one that stops.
 *
 * The requests that write have the id of the restore as their idempotency key, so the server continues a repeated
 * request where it stopped. After a transient failure, this class repeats the request itself. If it gives up, or the
 * user presses Ctrl-C, and keys may have been written, it prints the id for `--continue`.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { isTransient } from "../../../client/base/errors.ts";
import { RaftError } from "../../../client/index.ts";
import { type Context, untilInterrupted } from "../context.ts";
import { PartlyDone, messageOf } from "../exit.ts";

/** An interrupted request is attempted this often, and resumes where it stopped. */
const maxAttempts = 5;
const retryMs = 1000;

/**
 * The id whose interruption has been reported. The groups of one command share an id, and a signal interrupts several
 * of them at once, but the advice is printed once.
 */
let interruptedId: string | undefined;

export class Attempts {
  private readonly id: string;
  private readonly output: Context["output"];
  private readonly signal = untilInterrupted();
  private mayHaveWritten = false;

  constructor(id: string, output: Context["output"]) {
    this.id = id;
    this.output = output;
  }

  /**
   * Sends a request, and retries it after a transient failure. SIGINT or another terminating signal aborts it. Once any
   * request may have written keys, every failure is reported as a partial restore.
   */
  async run<Result>(writes: boolean, request: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    const { signal } = this;
    for (let attempt = 1; ; attempt += 1) {
      try {
        signal.throwIfAborted();
        const result = await request(signal);
        this.mayHaveWritten ||= writes;
        return result;
      } catch (error) {
        if (signal.aborted && (writes || this.mayHaveWritten) && interruptedId !== this.id) {
          interruptedId = this.id;
          this.output.note(incomplete(this.id), "red");
        }
        signal.throwIfAborted();
        const failure = error instanceof RaftError ? error : undefined;
        this.mayHaveWritten ||= writes && (failure?.ambiguous === true || Number(failure?.facts["imported"]) > 0);
        // A refusal, for example by a quota, is not retried, even if some keys were written before it.
        if (failure === undefined || !mayContinue(failure) || attempt === maxAttempts) throw this.reported(error);
        await sleep(retryMs * attempt);
      }
    }
  }

  private reported(error: unknown): unknown {
    const failure = error instanceof RaftError ? error : undefined;
    // If no request may have written, as in a dry run, a broken connection is not reported as ambiguous.
    if (!this.mayHaveWritten) {
      return failure?.ambiguous === true ? new RaftError(failure.code, messageOf(failure)) : error;
    }
    const code = failure?.code ?? "unreachable";
    // No advice to resume is given if a retry would be refused again, or would reach a new group with the name of a
    // deleted one.
    const isFinal = code === "idempotency_key_reused" || code === "group_deleted";
    return new PartlyDone(code, messageOf(error), isFinal ? "" : incomplete(this.id));
  }
}

function incomplete(id: string): string {
  return `The restore is not complete. To resume it, repeat the command with --continue ${id}`;
}

function mayContinue(error: RaftError): boolean {
  // A server that restarts refuses connections for a moment.
  const isDisconnected = error.code === "unreachable" && error.cause !== undefined;
  return (
    error.code === "no_leader" ||
    isDisconnected ||
    (error.ambiguous && (isTransient(error) || error.code === "internal"))
  );
}
