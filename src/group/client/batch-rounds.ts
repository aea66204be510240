/**
 * Sends the commands of a batch in rounds, until each has a result.
 *
 * Each command of a batch has its own entry in the log, and so its own outcome. If the leader changes in the middle,
 * some have results and others must be sent again. A round is one call with the commands that still have no result.
 */

import { encodeParts } from "../../support/bytes/parts.ts";
import { unlessMalformed } from "../../support/bytes/records.ts";
import { decodeOutcomes, maxBatchBytes, maxBatchCommands } from "../../node/protocol/batch.ts";
import { type CallOutcome, internalPath, maxAttemptMs } from "../../node/protocol/calls.ts";
import { Backoff, Deadline } from "../../support/time/time.ts";
import type { Target } from "../base/target.ts";
import { ApiError, notUnderstood } from "../base/errors.ts";
import { askLeader } from "../routing/leader-search.ts";
import type { NodeClient } from "../routing/node-client.ts";
import { failureMessages, type FinalError, finalError, lastError, reasonOf } from "../routing/refusals.ts";
import { type LeaderCall, leaderError } from "../routing/retry-loop.ts";
import type { NodeAnswer, Position } from "../routing/transport/node-call.ts";

/** The result or the error of one command. @inline */
export type CommandAnswer = NodeAnswer | ApiError;

/** The result or the error of each command of a batch, in the order of the commands. */
export interface BatchAnswer {
  readonly answers: readonly CommandAnswer[];
}

/** The commands of a round, by their index in the batch. */
type Round = ReadonlyMap<number, Uint8Array>;

/**
 * Replicates several commands in one call, and sends the commands without a result again.
 *
 * @param repetition the options that all rounds share. Each round counts as an attempt of the same request, even if it
 * carries only some of the commands
 */
export async function sendBatch(
  nodes: NodeClient,
  target: Target,
  commands: readonly Uint8Array[],
  repetition: Pick<LeaderCall, "repeatable" | "areLines" | "omitsResults" | "attempts" | "trace">,
): Promise<CommandAnswer[]> {
  const view = nodes.view(target);
  const size = commands.reduce((sum, command) => sum + command.length, 0);
  if (commands.length > maxBatchCommands || size > maxBatchBytes) {
    const limits = `${maxBatchCommands} commands with ${maxBatchBytes} bytes in total`;
    throw new ApiError("too_large", `A batch can have up to ${limits}.`);
  }
  if (commands.length === 0) return [];
  const call = { path: internalPath.proposeAll, ...repetition };
  const backoff = new Backoff(10, 250);
  /** The commands that have got neither a result nor a final error in the last round. */
  let open = new Map<number, Uint8Array>();
  /** The indexes of the commands of which an earlier attempt may still take effect. */
  const ambiguous = new Set<number>();
  let failure: FinalError = { code: "unavailable", message: failureMessages.unavailable };
  let position: Position | undefined;
  let timeouts = 0;

  const errorOf = (index: number, { code, message, facts = {} } = failure): ApiError =>
    leaderError(call, code, message, { ambiguous: ambiguous.has(index), position, facts });

  /** Undefined if the command may be sent again. */
  const answerOf = (index: number, outcome: CallOutcome | undefined, at: Position): CommandAnswer | undefined => {
    if (outcome === undefined) return notUnderstood({ position, ambiguous: true });
    if (outcome.done) {
      const applied = { ...at, index: String(outcome.index) };
      return { body: outcome.result, position: applied, ambiguous: ambiguous.has(index) };
    }
    if (outcome.ambiguous) ambiguous.add(index);
    call.trace?.refused(outcome.code, reasonOf(outcome));
    const final = finalError(outcome);
    if (final !== undefined) return errorOf(index, final);
    failure = lastError(outcome);
    return outcome.ambiguous && !call.repeatable ? errorOf(index) : undefined;
  };

  const take = (round: Round, reply: NodeAnswer): CommandAnswer[] => {
    ({ position } = reply);
    const outcomes = unlessMalformed(() => decodeOutcomes(reply.body));
    // A command that is sent again would take effect after the later ones that this leader has accepted.
    const lastAccepted = call.repeatable ? -1 : (outcomes ?? []).findLastIndex((one) => one.done || one.ambiguous);
    const answers = [...round].map(([index, command], at) => {
      if (reply.ambiguous) ambiguous.add(index);
      const answer = answerOf(index, outcomes?.length === round.size ? outcomes[at] : undefined, reply.position);
      if (answer === undefined && at > lastAccepted) open.set(index, command);
      return answer ?? index;
    });
    // Unless it was overloaded, a node that returned no result for some commands may have stopped leading.
    if (open.size > 0 && failure.code === "overloaded") view.queueOf(call.path).refused("leader");
    else if (open.size > 0) view.forgetLeader(position.node);
    if (failure.code === "timeout") timeouts += 1;
    // An open command keeps this error if the deadline comes before the next round.
    return answers.map((answer) => (typeof answer === "number" ? errorOf(answer) : answer));
  };

  const send = async (round: Round, remainingMs: number): Promise<CommandAnswer[]> => {
    open = new Map();
    try {
      const body = encodeParts([...round.values()]);
      return take(round, await askLeader(nodes, { ...target, timeoutMs: remainingMs }, { ...call, timeouts, body }));
    } catch (error) {
      // A request beyond the caller's rate is refused as a whole.
      if (!(error instanceof ApiError) || error.code === "quota_exceeded") throw error;
      // The last round can be too short for the leader to repeat its reason.
      if (timeouts > 0 && remainingMs < maxAttemptMs && isSilence(error)) {
        if (error.ambiguous) for (const one of round.keys()) ambiguous.add(one);
        return [...round.keys()].map((one) => errorOf(one));
      }
      return [...round.keys()].map((one) => (ambiguous.has(one) && !error.ambiguous ? errorOf(one, error) : error));
    }
  };

  const deadline = new Deadline(target.timeoutMs);
  const answers = await send(new Map(commands.entries()), target.timeoutMs);
  while (open.size > 0) {
    await backoff.wait(deadline);
    const [round, { remainingMs }] = [open, deadline];
    if (remainingMs <= 0) break;
    const latest = await send(round, remainingMs);
    for (const [at, index] of [...round.keys()].entries()) answers[index] = latest[at] as CommandAnswer;
  }
  return answers;
}

function isSilence({ code, position, facts }: ApiError): boolean {
  return (code === "timeout" || code === "unavailable") && position === undefined && !("platform" in facts);
}
