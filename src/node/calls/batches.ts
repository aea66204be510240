/** Proposes the commands of a batch and returns one outcome for each. */

import { encodeOutcomes, maxBatchBytes, maxBatchCommands } from "../../protocol/batch.ts";
import { MalformedError } from "../../bytes/reader.ts";
import type { CallOutcome } from "../../protocol/calls.ts";
import { decodeParts } from "../../bytes/parts.ts";
import { type CommandSequence, refuseRest } from "../turn/proposals.ts";
import { answerMemory } from "./answer-memory.ts";
import { answer, badRequest, refuse } from "./answers.ts";
import type { Node } from "../node.ts";
import { notLeader, refusal } from "../refusals.ts";

/** The most bytes of a command. A SQLite row holds 2 MB on Cloudflare, and an entry is stored in one row. */
export const maxCommandBytes = 1_800_000;

/**
 * Replicates the commands in the body of a call.
 *
 * @param stopsAtRefusal see `CommandSequence`
 */
export async function takeBatch(
  body: Uint8Array,
  node: Node,
  timeoutMs: number,
  stopsAtRefusal: boolean,
): Promise<Response> {
  const commands = readCommands(body);
  if (commands === null) return badRequest("The body is not a valid batch of commands.", node.answeredBy());
  const size = commands.reduce((sum, command) => sum + command.length, 0);
  if (commands.length > maxBatchCommands || size > maxBatchBytes) return refuse(tooLarge, node.answeredBy());
  // A node that is not the leader refuses the whole batch, as it would refuse a single command.
  if (node.driver.raft.role !== "leader") node.driver.wakeGroup(null, node.nowMs());
  if (node.driver.raft.role !== "leader") return refuse(notLeader, node.answeredBy());
  const outcomes = await proposeFitting(commands, node, timeoutMs, { refusal: null, stopsAtRefusal });
  return answer(answerMemory.bodyOf(encodeOutcomes(outcomes), node.object), node.answeredBy());
}

/**
 * Proposes the commands of up to `maxCommandBytes`, and refuses the others.
 *
 * @param sequence has earlier commands that must come first
 */
export async function proposeFitting(
  commands: readonly Uint8Array[],
  node: Pick<Node, "requests">,
  timeoutMs: number,
  sequence: CommandSequence,
): Promise<readonly CallOutcome[]> {
  const fits = ({ length }: Uint8Array): boolean => length <= maxCommandBytes;
  const stop = sequence.stopsAtRefusal === true ? commands.findIndex((command) => !fits(command)) : -1;
  const offered = stop < 0 ? commands : commands.slice(0, stop);
  const proposed = node.requests.proposeAll(offered.filter(fits), timeoutMs, sequence);
  if (stop >= 0) refuseRest(sequence, commandTooLarge);
  const { stoppedBy } = sequence;
  const outcomes = (await proposed).values();
  // `outcomes` has one item for each proposed command.
  return commands.map((command) =>
    fits(command) ? (outcomes.next().value ?? stoppedBy ?? notLeader) : commandTooLarge,
  );
}

const commandTooLarge = refusal("too_large", `A command can have at most ${maxCommandBytes} bytes.`);

/** Returns null for bytes that are not a batch. */
function readCommands(body: Uint8Array): Uint8Array[] | null {
  try {
    return decodeParts(body);
  } catch (error) {
    if (error instanceof MalformedError) return null;
    throw error;
  }
}

const tooLarge = refusal(
  "too_large",
  `A batch can have at most ${maxBatchCommands} commands and ${maxBatchBytes} bytes in total.`,
);
