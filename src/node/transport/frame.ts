/**
 * The wire format between nodes: one frame carries all waiting messages to a peer.
 *
 * A frame's header names the group and the storages of both nodes, so that the receiver can refuse a node that has lost
 * its storage or belongs to another group of the same name (`FrameValidator`). Nodes of different releases exchange
 * frames during a deploy.
 */

import { ByteReader, ByteWriter, MalformedError } from "../../support/bytes/records.ts";
import type { MemberStatus } from "../protocol/calls.ts";
import { fieldsIn, parseJson } from "../../support/json/json.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { Message } from "../../raft/message.ts";
import { readConfiguration, readEntries, writeConfiguration, writeEntries } from "../storage/entry-codec.ts";

const magic = 0xd12a;
/** Incremented with every change that an older node could not read. */
export const frameVersion = 1;

export interface Frame {
  /** The group's identity. Frames of another group with the same name are refused. */
  readonly groupId: string;
  readonly from: NodeId;
  readonly to: NodeId;
  /** Drawn at random when the sender's storage was created. Another id means that the storage was lost. */
  readonly storageId: string;
  /** How often the sender has started. */
  readonly incarnation: number;
  /** The storage by which the sender knows the receiver; empty if it knows none. */
  readonly toStorageId: string;
  /** All messages are from `from` to `to`. */
  readonly messages: readonly Message[];
}

/** Thrown for a frame of a version that this node does not support. */
export class FrameVersionError extends Error {
  override readonly name = "FrameVersionError";
}

// Tags never change: during a deploy, peers may run older or newer code.
const tag = {
  requestVote: 1,
  voteReply: 2,
  appendEntries: 3,
  appendReply: 4,
  heartbeat: 5,
  heartbeatReply: 6,
  installSnapshot: 7,
  readIndexRequest: 8,
  readIndexReply: 9,
  timeoutNow: 10,
} as const satisfies Record<Message["type"], number>;

export function encodeFrame(frame: Frame): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter(512);
  writer.u16(magic).u8(frameVersion);
  writer.text(frame.groupId).text(frame.from).text(frame.to).text(frame.storageId).u53(frame.incarnation);
  writer.text(frame.toStorageId);
  return writer.list(frame.messages, writeMessage).finish();
}

/** Throws a `MalformedError` for bytes that are not a frame, and a `FrameVersionError` for an unknown version. */
export function decodeFrame(bytes: Uint8Array): Frame {
  const reader = new ByteReader(bytes);
  if (reader.u16() !== magic) throw new MalformedError("not a frame");
  const version = reader.u8();
  if (version !== frameVersion) {
    throw new FrameVersionError(`frame version ${version}; this node supports version ${frameVersion}`);
  }
  const groupId = reader.text();
  const from = reader.text();
  const to = reader.text();
  const storageId = reader.text();
  const incarnation = reader.u53();
  const toStorageId = reader.text();
  const messages = reader.list(() => readMessage(reader, from, to));
  reader.end();
  return { groupId, from, to, storageId, incarnation, toStorageId, messages };
}

function writeMessage(writer: ByteWriter, message: Message): void {
  writer.u8(tag[message.type]).u53(message.term);
  switch (message.type) {
    case "requestVote":
      writer.flag(message.preVote).flag(message.transfer);
      writer.u53(message.lastLogIndex).u53(message.lastLogTerm);
      writer.u53(message.commitIndex).u53(message.commitTerm).u53(message.requestId);
      break;
    case "voteReply":
      writer.flag(message.preVote).flag(message.granted);
      writer.u53(message.commitIndex).u53(message.commitTerm).u53(message.requestId);
      break;
    case "appendEntries":
      writer.u53(message.prevLogIndex).u53(message.prevLogTerm).u53(message.commitIndex).u53(message.round);
      writeEntries(writer, message.entries);
      break;
    case "appendReply":
      writer.u53(message.index).u53(message.round);
      writer.flag(message.rejection !== null);
      if (message.rejection !== null) writer.u53(message.rejection.hintIndex).u53(message.rejection.hintTerm);
      break;
    case "heartbeat":
      writer.u53(message.commitIndex).u53(message.round).u53(message.timeMs);
      writer.u53(message.electionMinMs).u53(message.leaseMs).flag(message.quiesce);
      break;
    case "heartbeatReply":
      writer.u53(message.round).flag(message.quiesced);
      break;
    case "installSnapshot": {
      const { index, term, timeMs, configuration } = message.snapshot;
      writer.u53(message.round).u53(index).u53(term).u53(timeMs);
      writeConfiguration(writer, configuration);
      break;
    }
    case "readIndexRequest":
      writeContexts(writer, message.contexts);
      break;
    case "readIndexReply":
      writer.u53(message.index);
      writeContexts(writer, message.contexts);
      break;
    case "timeoutNow":
      break;
  }
}

/** The frequent messages name each field, which is faster than copying an object. */
function readMessage(reader: ByteReader, from: NodeId, to: NodeId): Message {
  const kind = reader.u8();
  const term = reader.u53();
  const envelope = { from, to, term };
  switch (kind) {
    case tag.requestVote: {
      const preVote = reader.flag();
      const transfer = reader.flag();
      const last = { lastLogIndex: reader.u53(), lastLogTerm: reader.u53() };
      const commit = { commitIndex: reader.u53(), commitTerm: reader.u53() };
      return { type: "requestVote", ...envelope, preVote, transfer, ...last, ...commit, requestId: reader.u53() };
    }
    case tag.voteReply: {
      const preVote = reader.flag();
      const granted = reader.flag();
      const commit = { commitIndex: reader.u53(), commitTerm: reader.u53() };
      return { type: "voteReply", ...envelope, preVote, granted, ...commit, requestId: reader.u53() };
    }
    case tag.appendEntries: {
      const prevLogIndex = reader.u53();
      const prevLogTerm = reader.u53();
      const commitIndex = reader.u53();
      const round = reader.u53();
      const entries = readEntries(reader);
      const first = entries[0];
      if (first !== undefined && first.index !== prevLogIndex + 1) {
        throw new MalformedError("entries are not consecutive");
      }
      return { type: "appendEntries", from, to, term, prevLogIndex, prevLogTerm, entries, commitIndex, round };
    }
    case tag.appendReply: {
      const index = reader.u53();
      const round = reader.u53();
      const rejection = reader.flag() ? { hintIndex: reader.u53(), hintTerm: reader.u53() } : null;
      return { type: "appendReply", from, to, term, round, index, rejection };
    }
    case tag.heartbeat: {
      const commitIndex = reader.u53();
      const round = reader.u53();
      const timeMs = reader.u53();
      const electionMinMs = reader.u53();
      const leaseMs = reader.u53();
      const quiesce = reader.flag();
      return { type: "heartbeat", from, to, term, commitIndex, round, timeMs, electionMinMs, leaseMs, quiesce };
    }
    case tag.heartbeatReply: {
      const round = reader.u53();
      return { type: "heartbeatReply", from, to, term, round, quiesced: reader.flag() };
    }
    case tag.installSnapshot: {
      const round = reader.u53();
      const point = { index: reader.u53(), term: reader.u53(), timeMs: reader.u53() };
      const snapshot = { ...point, configuration: readConfiguration(reader) };
      return { type: "installSnapshot", ...envelope, snapshot, round };
    }
    case tag.readIndexRequest:
      return { type: "readIndexRequest", ...envelope, contexts: readContexts(reader) };
    case tag.readIndexReply:
      return { type: "readIndexReply", ...envelope, index: reader.u53(), contexts: readContexts(reader) };
    case tag.timeoutNow:
      return { type: "timeoutNow", ...envelope };
    default:
      throw new MalformedError(`unknown kind of message: ${kind}`);
  }
}

function writeContexts(writer: ByteWriter, contexts: readonly number[]): void {
  writer.list(contexts, (to, context) => to.u53(context));
}

function readContexts(reader: ByteReader): number[] {
  return reader.list(() => reader.u53(), reader.u32(), 8);
}

export type FrameRefusal = { readonly message: string } & (
  | { readonly code: "bad_request" | "joining" | "fenced" }
  /** The frame belongs to a group of the same name and another identity. */
  | { readonly code: "other_group"; readonly groupId: string }
  /** The sender's storage is not the one that is known by its name. */
  | { readonly code: "stranger" }
  /** The sender knows another storage by this node's name. */
  | { readonly code: "replaced" }
  /** The group was deleted, up to this epoch. */
  | { readonly code: "deleted"; readonly epoch: number }
  /** At this index of the refusing node's log, the sender is not a member. */
  | {
      readonly code: "removed";
      readonly appliedIndex: number;
      readonly leader: NodeId | null;
      readonly members: readonly MemberStatus[];
    }
);

/** Thrown for a frame that this node refuses; the sender gets the refusal. */
export class FrameRefusedError extends Error {
  override readonly name = "FrameRefusedError";
  readonly refusal: FrameRefusal;
  /** The sender, if it is refused because its storage is not the known one. */
  readonly stranger: NodeId | null;

  constructor(refusal: FrameRefusal, stranger: NodeId | null = null) {
    super(refusal.message);
    this.refusal = refusal;
    this.stranger = stranger;
  }
}

/** Reads a peer's refusal. One of an unknown version becomes a `bad_request` with its text. */
export function readFrameRefusal(body: Uint8Array): FrameRefusal {
  const refusal = fieldsIn(parseJson(body));
  if (typeof refusal["code"] === "string" && typeof refusal["message"] === "string") return refusal as FrameRefusal;
  return { code: "bad_request", message: new TextDecoder().decode(body).slice(0, 300) };
}
