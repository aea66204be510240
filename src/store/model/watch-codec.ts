/** Encodes watch requests and the messages of a watch. */

import { type ByteReader, ByteWriter } from "../../support/bytes/records.ts";
import {
  decode,
  validate,
  formatVersion,
  itemBytes,
  readItem,
  readOptionalItem,
  readSpan,
  writeItem,
  writeOptionalItem,
  writeSpan,
} from "./codec.ts";
import type { WatchEvent, WatchMessage, WatchRequest } from "./watch-model.ts";

const flags = { json: 1, withPrevious: 2, noPut: 4, noDelete: 8, fragment: 16, withIndex: 32 } as const;
const types = ["created", "events", "progress", "canceled"] as const satisfies readonly WatchMessage["type"][];
const eventTypes = ["put", "delete"] as const satisfies readonly WatchEvent["type"][];
const reasons = ["compacted", "slow", "ended"] as const;
/** The size of a message without its events, or of an event without its items, at most. */
const frameBytes = 64;

/** Encodes a request without checking the store's limits. `decodeWatchRequest` checks them. */
export function encodeWatchRequest(request: WatchRequest): Uint8Array<ArrayBuffer> {
  const set =
    (request.format === "json" ? flags.json : 0) |
    (request.withPrevious ? flags.withPrevious : 0) |
    (request.noPut ? flags.noPut : 0) |
    (request.noDelete ? flags.noDelete : 0) |
    (request.fragment ? flags.fragment : 0) |
    (request.withIndex ? flags.withIndex : 0);
  const writer = new ByteWriter().u8(formatVersion).u8(set);
  return writeSpan(writer, request).u53(request.startRevision).u53(request.progressMs).finish();
}

/**
 * Decodes a request, whose byte arrays are views of `bytes`. Returns undefined if the bytes are invalid or the request
 * exceeds a limit.
 */
export function decodeWatchRequest(bytes: Uint8Array): WatchRequest | undefined {
  return decode(bytes, readRequest);
}

export function encodeWatchMessage(message: WatchMessage): Uint8Array<ArrayBuffer> {
  const events = message.type === "events" ? message.events : [];
  const capacity = events.reduce((sum, event) => sum + eventBytes(event), frameBytes);
  const writer = new ByteWriter(capacity).u8(formatVersion).u8(types.indexOf(message.type)).u53(message.revision);
  switch (message.type) {
    case "events":
      writer.flag(message.fragment).list(events, writeEvent);
      break;
    case "canceled":
      writer.u8(reasons.indexOf(message.reason)).u53(message.compactRevision).u53(message.resumeRevision);
      break;
    case "progress":
      if (message.index !== undefined) writer.u53(message.index);
      break;
    case "created":
      if (message.storages !== undefined) writer.text(message.storages);
      break;
  }
  return writer.finish();
}

/** Decodes a message, whose byte arrays are views of `bytes`. Returns undefined if the bytes are invalid. */
export function decodeWatchMessage(bytes: Uint8Array): WatchMessage | undefined {
  return decode(bytes, readMessage);
}

function readRequest(reader: ByteReader): WatchRequest {
  const set = reader.u8();
  validate(set < 64, "unknown flag of a watch");
  return {
    ...readSpan(reader),
    format: (set & flags.json) === 0 ? "binary" : "json",
    startRevision: reader.u53(),
    withPrevious: (set & flags.withPrevious) !== 0,
    noPut: (set & flags.noPut) !== 0,
    noDelete: (set & flags.noDelete) !== 0,
    progressMs: reader.u53(),
    fragment: (set & flags.fragment) !== 0,
    ...((set & flags.withIndex) !== 0 && { withIndex: true }),
  };
}

function readMessage(reader: ByteReader): WatchMessage {
  const type = reader.choice(types);
  const revision = reader.u53();
  switch (type) {
    case "events": {
      const fragment = reader.flag();
      return { type, revision, fragment, events: reader.list(readEvent) };
    }
    case "canceled": {
      const reason = reader.choice(reasons);
      return { type, revision, reason, compactRevision: reader.u53(), resumeRevision: reader.u53() };
    }
    case "progress":
      return { type, revision, ...(reader.remaining > 0 && { index: reader.u53() }) };
    case "created":
      return { type, revision, ...(reader.remaining > 0 && { storages: reader.text() }) };
  }
}

function eventBytes({ item, previous }: WatchEvent): number {
  return itemBytes(item) + (previous === null ? 0 : itemBytes(previous)) + frameBytes;
}

function writeEvent(writer: ByteWriter, { type, item, previous }: WatchEvent): void {
  writeItem(writer.u8(eventTypes.indexOf(type)), item);
  writeOptionalItem(writer, previous);
}

function readEvent(reader: ByteReader): WatchEvent {
  return { type: reader.choice(eventTypes), item: readItem(reader), previous: readOptionalItem(reader) };
}

/** The first byte of a request to resume a watch. It differs from all versions of plain requests. */
const resumptionVersion = 0xfe;

export interface WatchStart {
  readonly request: WatchRequest;
  /** True for a resumed watch, whose reader has received the first message. */
  readonly isResumed: boolean;
  /** How many rows of the first revision the reader has received. */
  readonly rows: number;
}

export function encodeResumption(request: WatchRequest, rows: number): Uint8Array {
  return new ByteWriter().u8(resumptionVersion).u53(rows).bytes(encodeWatchRequest(request)).finish();
}

/** Undefined if the bytes are neither kind of request. */
export function decodeWatchStart(bytes: Uint8Array): WatchStart | undefined {
  if (bytes[0] !== resumptionVersion) {
    const request = decodeWatchRequest(bytes);
    return request && { request, isResumed: false, rows: 0 };
  }
  const read = (reader: ByteReader): { rows: number; request: WatchRequest | undefined } => ({
    rows: reader.u53(),
    request: decodeWatchRequest(reader.bytes()),
  });
  const resumed = decode(bytes, read, resumptionVersion);
  return resumed?.request && { request: resumed.request, isResumed: true, rows: resumed.rows };
}
