/** Answers the calls of a bundle, each as soon as its outcome is known. */

import type { CallOutcome } from "../../protocol/calls.ts";
import { endOfParts } from "../../bytes/parts.ts";
import { MalformedError } from "../../bytes/reader.ts";
import { ByteWriter } from "../../bytes/writer.ts";
import { type BundledCall, decodeBundle, encodeBundledAnswer } from "../../protocol/bundle.ts";
import { answerMemory } from "./answer-memory.ts";
import { answer, badRequest } from "./answers.ts";
import type { Node } from "../node.ts";

/** @param answerCall answers a single call */
export function answerBundle(
  body: Uint8Array,
  node: Node,
  answerCall: (call: BundledCall) => Promise<CallOutcome>,
): Response {
  const calls = readCalls(body);
  if (calls === null) return badRequest("The body is not a valid bundle of calls.", node.answeredBy());
  const { readable, writable } = new IdentityTransformStream();
  const answers = new AnswerStream(writable.getWriter(), calls.length, node);
  for (const [place, call] of calls.entries()) {
    answerCall(call).then(
      (outcome) => answers.add(place, outcome),
      () => answers.omit(),
    );
  }
  return answer(readable, node.answeredBy());
}

export class AnswerStream {
  private readonly writer: WritableStreamDefaultWriter<Uint8Array>;
  private readonly node: Node;
  private open: number;
  private parts: Uint8Array[] = [];
  private isSending = false;

  constructor(writer: WritableStreamDefaultWriter<Uint8Array>, calls: number, node: Node) {
    this.writer = writer;
    this.node = node;
    this.open = calls;
  }

  /** Outcomes of the same turn leave together. */
  add(place: number, outcome: CallOutcome): void {
    const { term, index, generation, leader } = this.node.answeredBy();
    const at = outcome.done ? outcome.index : index;
    this.parts.push(encodeBundledAnswer({ place, term, index: at, generation, leader, outcome }));
    this.settled();
  }

  /** A call has failed with an error. Its caller gets no answer, as if the object had ended. */
  omit(): void {
    this.settled();
  }

  private settled(): void {
    this.open -= 1;
    if (!this.isSending) queueMicrotask(() => this.send());
    this.isSending = true;
  }

  private send(): void {
    this.isSending = false;
    const bytes = this.parts.reduce((sum, part) => sum + 4 + part.length, endOfParts.length);
    const chunk = new ByteWriter(bytes);
    for (const part of this.parts) chunk.bytes(part);
    this.parts = [];
    if (this.open === 0) chunk.raw(endOfParts);
    const release = answerMemory.hold(bytes, this.node.object);
    // An error says that the caller has left.
    this.writer.write(chunk.finish()).then(release, release);
    if (this.open === 0) this.writer.close().catch(() => {});
  }
}

/** Returns null for bytes that are not a bundle, or one without calls. */
function readCalls(body: Uint8Array): BundledCall[] | null {
  try {
    const calls = decodeBundle(body);
    return calls.length === 0 ? null : calls;
  } catch (error) {
    if (error instanceof MalformedError) return null;
    throw error;
  }
}
