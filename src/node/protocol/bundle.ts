/**
 * Encodes several calls of one isolate to the leader, which travel in one request, and their answers.
 *
 * A Worker may wait for only six calls at a time, and each call to a Durable Object is billed. So under load it
 * collects the writes and reads of unrelated requests into a bundle. Unlike the commands of a batch, each has its own
 * timeout, and the node streams each answer as soon as it is known.
 */

import { type Attempt, type CallOutcome, decodeAttempt, encodeAttempt } from "./calls.ts";
import { ByteReader, ByteWriter, MalformedError } from "../../support/bytes/records.ts";
import { decodeParts, encodeParts } from "../../support/bytes/parts.ts";
import { decodeOutcome, encodeOutcome } from "./batch.ts";

export const maxBundledCalls = 1000;

/** A write, or a linearizable read. */
export interface BundledCall {
  readonly kind: "propose" | "query";
  readonly body: Uint8Array;
  /** How long the caller still waits, in whole milliseconds. */
  readonly timeoutMs: number;
  /** Only for writes that the caller may repeat. */
  readonly attempt: Attempt | null;
  /** The lowest index that the state of a read must include. */
  readonly minIndex: number;
  /** The caller's limit of requests a second, with its name (`internalHeader.rate`). Empty: no limit. */
  readonly rate: string;
}

/**
 * The answer to the call at `callIndex` in its bundle, with the node's term, log index, generation and leader at that
 * time.
 */
export interface BundledAnswer {
  readonly callIndex: number;
  readonly term: number;
  readonly index: number;
  readonly generation: number;
  readonly leader: string | null;
  readonly outcome: CallOutcome;
}

const kinds = ["propose", "query"] as const;

export function encodeBundle(calls: readonly BundledCall[]): Uint8Array<ArrayBuffer> {
  return encodeParts(
    calls.map(({ kind, body, timeoutMs, attempt, minIndex, rate }) => {
      return new ByteWriter(body.length + 192)
        .u8(kinds.indexOf(kind))
        .u53(timeoutMs)
        .u53(minIndex)
        .text(attempt === null ? "" : encodeAttempt(attempt))
        .text(rate)
        .raw(body)
        .finish();
    }),
  );
}

/** Throws a `MalformedError` for an invalid body. */
export function decodeBundle(bytes: Uint8Array): BundledCall[] {
  return decodeParts(bytes, maxBundledCalls).map((part) => {
    const reader = new ByteReader(part);
    const [kind, timeoutMs, minIndex, attempt] = [reader.choice(kinds), reader.u53(), reader.u53(), reader.text()];
    const rate = reader.text();
    const decoded = decodeAttempt(attempt);
    if (attempt !== "" && decoded === null) throw new MalformedError("an invalid attempt");
    return { kind, timeoutMs, minIndex, rate, attempt: decoded, body: reader.raw(reader.remaining) };
  });
}

export function encodeBundledAnswer(answer: BundledAnswer): Uint8Array {
  const { callIndex, term, index, generation, leader, outcome } = answer;
  const encoded = encodeOutcome(outcome);
  return new ByteWriter(encoded.length + 64)
    .u16(callIndex)
    .u53(term)
    .u53(index)
    .u53(generation)
    .text(leader ?? "")
    .raw(encoded)
    .finish();
}

/** Throws a `MalformedError` for invalid bytes. */
export function decodeBundledAnswer(part: Uint8Array): BundledAnswer {
  const reader = new ByteReader(part);
  const [callIndex, term, index, generation] = [reader.u16(), reader.u53(), reader.u53(), reader.u53()];
  const leader = reader.text();
  const outcome = decodeOutcome(reader.raw(reader.remaining));
  return { callIndex, term, index, generation, leader: leader === "" ? null : leader, outcome };
}
