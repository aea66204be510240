/**
 * Limits and results of command batches between the Worker and the leader.
 *
 * A batch is one request with many commands of one caller (`internalPath.proposeAll`). Each command becomes a log entry
 * of its own, and can succeed or be refused by itself. So the response has one outcome for each.
 */

import { ByteReader, ByteWriter } from "../../support/bytes/records.ts";
import type { RefusalCode, CallOutcome } from "./calls.ts";
import { decodeParts, encodeParts } from "../../support/bytes/parts.ts";

/** The most commands in a batch. */
export const maxBatchCommands = 1000;
/** The most bytes of commands in a batch. */
export const maxBatchBytes = 8 * 1024 * 1024;
/**
 * The most bytes of keys and values in all results of a batch together. Each command has an equal share. Every node has
 * all these results in memory at once, and its isolate has only 128 MB.
 */
export const maxBatchAnswerBytes = 16 * 1024 * 1024;

/**
 * A request header: the caller may repeat the whole batch, so the leader proposes no command after one that it has
 * refused. Otherwise the repetition would apply that command after the later ones.
 */
export const linesHeader = "x-raft-lines";

/** Request: the caller needs no results, so the leader keeps none. */
export const noResultsHeader = "x-raft-no-results";

const [doneMark, refusedMark] = [1, 0];

/** In the order of the commands. */
export function encodeOutcomes(outcomes: readonly CallOutcome[]): Uint8Array<ArrayBuffer> {
  return encodeParts(outcomes.map(encodeOutcome));
}

/** Throws a `MalformedError` for an invalid body. */
export function decodeOutcomes(body: Uint8Array): CallOutcome[] {
  return decodeParts(body, maxBatchCommands).map(decodeOutcome);
}

export function encodeOutcome(outcome: CallOutcome): Uint8Array {
  if (outcome.done) {
    const { index, result } = outcome;
    return new ByteWriter(9 + result.length).u8(doneMark).u53(index).raw(result).finish();
  }
  const { code, message, ambiguous } = outcome;
  return new ByteWriter(64).u8(refusedMark).flag(ambiguous).text(code).text(message).finish();
}

/** Throws a `MalformedError` for invalid bytes. */
export function decodeOutcome(part: Uint8Array): CallOutcome {
  const reader = new ByteReader(part);
  if (reader.u8() === doneMark) {
    const index = reader.u53();
    return { done: true, index, result: reader.raw(reader.remaining) };
  }
  // A newer node may send codes that this version does not know.
  const ambiguous = reader.u8() !== 0;
  return { done: false, ambiguous, code: reader.text() as RefusalCode, message: reader.text() };
}
