/** Replicates several commands in one call, and repeats those without a result. */

import { decodeOutcomes, maxBatchBytes, maxBatchCommands } from "../../protocol/batch.ts";
import { MalformedError } from "../../bytes/reader.ts";
import { internalPath, type CallOutcome } from "../../protocol/calls.ts";
import { encodeParts } from "../../bytes/parts.ts";
import { Backoff, Deadline } from "../../support/time.ts";
import { ApiError, type ErrorCode, notUnderstood } from "../errors.ts";
import type { GroupCalls } from "./group-calls.ts";
import type { LeaderCalls, NodeAnswer } from "./leader-calls.ts";
import { type LeaderCall, leaderError } from "./leader-search.ts";
import type { Position } from "./position.ts";
import { type Failure, failureMessages, finalError, handlingOf } from "./refusals.ts";
import type { Target } from "../target.ts";

/** The result or the error of each command of a batch, in the order of the commands. */
export interface BatchAnswer {
  readonly answers: readonly (NodeAnswer | ApiError)[];
}

type Repetition = Pick<LeaderCall, "repeatable" | "areLines" | "attempts">;

export async function proposeAll(
  nodes: GroupCalls,
  leaders: LeaderCalls,
  target: Target,
  commands: readonly Uint8Array[],
  repetition: Repetition,
): Promise<BatchAnswer> {
  refuseTooLarge(commands);
  const batch = new Batch(commands, repetition);
  const deadline = new Deadline(target.timeoutMs);
  const backoff = new Backoff(10, 250);
  while (batch.open.length > 0) {
    const timeoutMs = deadline.remainingMs;
    if (timeoutMs <= 0) {
      batch.giveUp();
      break;
    }
    try {
      const answer = await leaders.ask({ ...target, timeoutMs }, batch.call());
      batch.take(answer);
      // This node returned no result for some commands, so look for the leader again.
      if (batch.open.length > 0) nodes.view(target).forgetLeader(answer.position.node);
    } catch (error) {
      // A request beyond the caller's rate is refused as a whole.
      if (!(error instanceof ApiError) || error.code === "quota_exceeded") throw error;
      batch.fail(error);
    }
    if (batch.open.length > 0) await backoff.wait(deadline);
  }
  return { answers: batch.answers() };
}

function refuseTooLarge(commands: readonly Uint8Array[]): void {
  const size = commands.reduce((sum, command) => sum + command.length, 0);
  if (commands.length <= maxBatchCommands && size <= maxBatchBytes) return;
  const limits = `${maxBatchCommands} commands with ${maxBatchBytes} bytes in total`;
  throw new ApiError("too_large", `A batch can have up to ${limits}.`);
}

class Batch {
  /** The positions of the commands without a result or an error. */
  open: readonly number[];
  private readonly commands: readonly Uint8Array[];
  private readonly repeatable: boolean;
  /** Each call is an attempt of the same request, even if it carries only the open commands. */
  private readonly repetition: Repetition;
  /** The commands of which an earlier attempt may still take effect. */
  private readonly doubtful = new Set<number>();
  private readonly settled = new Map<number, NodeAnswer | ApiError>();
  private failure: Failure = "unavailable";
  private position: Position | undefined;

  constructor(commands: readonly Uint8Array[], repetition: Repetition) {
    this.commands = commands;
    this.repeatable = repetition.repeatable;
    this.repetition = repetition;
    this.open = [...commands.keys()];
  }

  /** The call for all open commands. */
  call(): LeaderCall {
    const commands = this.commands.filter((_, place) => !this.settled.has(place));
    return { path: internalPath.proposeAll, body: encodeParts(commands), ...this.repetition };
  }

  take({ body, position, ambiguous }: NodeAnswer): void {
    this.position = position;
    const outcomes = readOutcomes(body, this.open.length);
    for (const [at, place] of this.open.entries()) {
      if (ambiguous) this.doubtful.add(place);
      const outcome = outcomes?.[at];
      if (outcome === undefined) this.settle(place, notUnderstood({ position, ambiguous: true }));
      else this.takeOutcome(place, outcome, position);
    }
    this.open = this.open.filter((place) => !this.settled.has(place));
  }

  /** Ends the open commands with an error of the whole call. */
  fail(error: ApiError): void {
    for (const place of this.open) {
      const doubted = this.doubtful.has(place) && !error.ambiguous;
      this.settle(place, doubted ? this.error(place, error.code, error.message) : error);
    }
    this.open = [];
  }

  /** Ends the open commands at the deadline. */
  giveUp(): void {
    const { failure } = this;
    for (const place of this.open) this.settle(place, this.error(place, failure, failureMessages[failure]));
    this.open = [];
  }

  /** Requires that no command is open. */
  answers(): (NodeAnswer | ApiError)[] {
    return this.commands.flatMap((_, place) => this.settled.get(place) ?? []);
  }

  private takeOutcome(place: number, outcome: CallOutcome, position: Position): void {
    if (outcome.done) {
      const { result, index } = outcome;
      const ambiguous = this.doubtful.has(place);
      this.settle(place, { body: result, position: { ...position, index: String(index) }, ambiguous });
      return;
    }
    const { code, ambiguous } = outcome;
    const final = finalError(outcome);
    if (final !== undefined) {
      this.settle(place, this.error(place, final.code, final.message, ambiguous));
      return;
    }
    this.failure = handlingOf(code).failure;
    if (ambiguous) this.doubtful.add(place);
    if (!ambiguous || this.repeatable) return;
    this.settle(place, this.error(place, this.failure, failureMessages[this.failure]));
  }

  private settle(place: number, answer: NodeAnswer | ApiError): void {
    this.settled.set(place, answer);
  }

  private error(place: number, code: ErrorCode, message: string, ambiguous = false): ApiError {
    const call = { path: internalPath.proposeAll, repeatable: this.repeatable };
    const { position } = this;
    return leaderError(call, code, message, { ambiguous: ambiguous || this.doubtful.has(place), position });
  }
}

/** Undefined if the body is malformed, or its number of outcomes is not `count`. */
function readOutcomes(body: Uint8Array, count: number): CallOutcome[] | undefined {
  try {
    const outcomes = decodeOutcomes(body);
    return outcomes.length === count ? outcomes : undefined;
  } catch (error) {
    if (error instanceof MalformedError) return undefined;
    throw error;
  }
}
