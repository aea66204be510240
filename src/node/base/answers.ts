/**
 * Builds a node's HTTP responses to internal calls.
 *
 * The headers of a response to the Worker name the node, its term, its applied index and the leader that it knows, so
 * that callers learn where to send their next call. A refusal is a response with `refusalStatus` and a JSON body. A
 * bundle is one request with several calls, whose results are streamed back as each becomes known.
 */

import { endOfParts } from "../../support/bytes/parts.ts";
import { ByteWriter } from "../../support/bytes/records.ts";
import { encodeBundledAnswer } from "../protocol/bundle.ts";
import { type CallOutcome, internalHeader, largeAnswerBytes, type Refusal, refusalStatus } from "../protocol/calls.ts";
import type { DeletedRefusal } from "../protocol/membership.ts";
import { isolate } from "../../support/memory/memory.ts";
import type { NodeName } from "../storage/storage.ts";
import { maxUntakenMs } from "../protocol/stream.ts";
import type { ChunkWriter } from "../streams/gated-streams.ts";
import type { FrameRefusal } from "../transport/frame.ts";

export interface AnsweredBy {
  readonly node: string;
  /** The term of the known leader. Without a leader, the term of the last entry. */
  readonly term: number;
  readonly index: number;
  readonly leader: string | null;
  /** The generation of the node's group. Each recovery increases it. */
  readonly generation: number;
  /**
   * If a restored group has replaced another group, this is the time of the restore. Callers need it because the
   * replaced group may have had higher terms (`GroupMarks`).
   */
  readonly restoredMs?: number | undefined;
}

interface Responder {
  /** The name of the node's object. */
  readonly object: string;
  answeredBy(): AnsweredBy;
}

/** Returns the state to report for a Durable Object in which no node is running. */
export function nodeless(node: string): AnsweredBy {
  return { node, term: 0, index: 0, leader: null, generation: 0 };
}

export function answer(body: BodyInit | null, by: AnsweredBy, contentType = "application/octet-stream"): Response {
  return new Response(body, { headers: { ...headersOf(by), "content-type": contentType } });
}

export function answerJson(body: unknown, by: AnsweredBy): Response {
  return answer(JSON.stringify(body), by, "application/json");
}

export function refuse(refusal: Refusal | (FrameRefusal & { ambiguous: false }), by: AnsweredBy | null): Response {
  const headers = by === null ? {} : headersOf(by);
  // The refusal may be a `CallOutcome`, whose field `done` must not be in the body.
  return Response.json({ ...refusal, done: undefined }, { status: refusalStatus, headers });
}

/** Refuses a call to a group that was deleted up to this epoch. */
export function refuseDeleted({ group, node }: NodeName, epoch: number, lastIndex?: number): Response {
  const message = `the group ${group} was deleted`;
  const refusal: DeletedRefusal = { code: "deleted", message, ambiguous: false, epoch, lastIndex };
  return refuse(refusal, nodeless(node));
}

/** Refuses a call that does not follow this protocol. */
export function badRequest(message: string, by: AnsweredBy | null): Response {
  return refuse({ code: "bad_request", message, ambiguous: false }, by);
}

export function headersOf({ node, term, index, leader, generation, restoredMs }: AnsweredBy): Record<string, string> {
  const headers: Record<string, string> = {};
  headers[internalHeader.node] = node;
  headers[internalHeader.term] = String(term);
  headers[internalHeader.index] = String(index);
  if (generation > 0) headers[internalHeader.generation] = String(generation);
  if (restoredMs !== undefined) headers[internalHeader.restored] = String(restoredMs);
  if (leader !== null) headers[internalHeader.leader] = leader;
  return headers;
}

export class AnswerStream {
  private readonly writer: ChunkWriter;
  private readonly node: Responder;
  private open: number;
  private parts: Uint8Array[] = [];
  private isSending = false;

  constructor(writer: ChunkWriter, calls: number, node: Responder) {
    this.writer = writer;
    this.node = node;
    this.open = calls;
  }

  /** Outcomes of the same turn leave together. */
  add(callIndex: number, outcome: CallOutcome): void {
    const { term, index, generation, leader } = this.node.answeredBy();
    const at = outcome.done ? outcome.index : index;
    this.parts.push(encodeBundledAnswer({ callIndex, term, index: at, generation, leader, outcome }));
    this.settled();
  }

  /**
   * Called for each call that has ended. A call that has thrown an error gets no part in the stream, which to its
   * caller looks as if the object had ended.
   */
  settled(): void {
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
    writeCounted(this.writer, chunk.finish(), this.node.object);
    if (this.open === 0) this.writer.close().catch(() => {});
  }
}

/** No caller waits longer for an answer. */
const maxUnsentMs = 60_000;

/**
 * Returns the body of a result with its headers. A large result is sent as a stream, because the write to a stream
 * shows when the caller has taken the bytes, and so when their memory is free. It needs no `GatedStreams`: its only
 * chunk is written before the response is returned, and the response waits for the output gate.
 */
export function resultParts(bytes: Uint8Array, object: string): { body: BodyInit; headers: Record<string, string> } {
  if (bytes.length < largeAnswerBytes) return { body: bytes as Uint8Array<ArrayBuffer>, headers: {} };
  const { readable, writable } = new IdentityTransformStream();
  const writer = writable.getWriter();
  writeCounted(writer, bytes, object);
  writer.close().catch(() => {});
  return { body: readable, headers: { [internalHeader.answerBytes]: String(bytes.length) } };
}

/** Large answers count in the isolate's memory until their caller has taken them, or has left. */
function writeCounted(writer: ChunkWriter, bytes: Uint8Array, object: string): void {
  const share = bytes.length < largeAnswerBytes ? null : isolate.memory().share("answers", object);
  share?.hold(bytes.length, maxUnsentMs);
  const timer = share === null ? null : setTimeout(() => giveUpReader(writer), maxUntakenMs);
  const release = (): void => {
    share?.release();
    if (timer !== null) clearTimeout(timer);
  };
  writer.write(bytes).then(release, release);
}

/**
 * Ends a stream whose reader has stopped reading, because an open response keeps its object in memory. It aborts the
 * stream, because `close` would wait for the reader.
 */
export function giveUpReader(writer: ChunkWriter): void {
  writer.abort(new Error("The reader of this stream has stopped reading.")).catch(() => undefined);
}
