/**
 * The wire format of a snapshot: one page at a time, and the receiver's answer.
 *
 * A snapshot is too large for one call, so the leader sends it in numbered pages, each inside an ordinary frame. The
 * `cutId` names the preserved state to which a page belongs. The receiver stages the pages beside its tables, and each
 * answer says how many it has. A running checksum covers all pages so far.
 */

import { ByteReader, ByteWriter, MalformedError } from "../../support/bytes/records.ts";
import type { InstallSnapshot, Message } from "../../raft/message.ts";
import { decodeFrame, encodeFrame, type Frame, FrameVersionError } from "./frame.ts";
import type { EncodedPage } from "../snapshot/snapshot-store.ts";

const magic = 0xd12b;
/** Incremented with every change that an older node could not read. */
export const partVersion = 2;

export interface SnapshotPage {
  /** The message that installs the snapshot when the receiver has all pages. */
  readonly message: InstallSnapshot;
  readonly cutId: string;
  /** The number of the page, counted from 0. */
  readonly sequence: number;
  /** The checksum of all pages up to this one. */
  readonly checksum: number;
  readonly page: EncodedPage;
}

/**
 * - `staged`: the receiver has `sequence` pages.
 * - `installed`: the snapshot is in force, or the receiver already has its state.
 * - `refused`: nothing has changed, and a later attempt may succeed.
 * - `corrupt`: the pages do not fit together and were deleted.
 */
export type PartResult = "staged" | "installed" | "refused" | "corrupt";

export interface PageAnswer {
  readonly result: PartResult;
  /** The number of pages of this snapshot that the receiver has. */
  readonly sequence: number;
  /** The reason for a refusal. */
  readonly detail: string;
  /** The receiver's messages to the leader. */
  readonly messages: readonly Message[];
}

// Positions never change: during a deploy, peers may run older or newer code.
const results: readonly PartResult[] = ["staged", "installed", "refused", "corrupt"];

/** @param frame the sender's frame, whose only message is the page's `installSnapshot` */
export function encodeSnapshotPage(
  frame: Frame,
  { cutId, sequence, checksum, page }: SnapshotPage,
): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter(page.bytes.length + 1024).u16(magic).u8(partVersion).bytes(encodeFrame(frame));
  return writer.text(cutId).u53(sequence).u32(checksum).flag(page.done).bytes(page.bytes).finish();
}

/** Throws a `MalformedError` for bytes that are not a page, and a `FrameVersionError` for an unknown version. */
export function decodeSnapshotPage(bytes: Uint8Array): { readonly frame: Frame; readonly part: SnapshotPage } {
  const reader = begin(bytes);
  const frame = decodeFrame(reader.bytes());
  const [message] = frame.messages;
  if (message?.type !== "installSnapshot" || frame.messages.length > 1) {
    throw new MalformedError("a snapshot page carries one message, of type installSnapshot");
  }
  const cutId = reader.text();
  const sequence = reader.u53();
  const checksum = reader.u32();
  const page = { done: reader.flag(), bytes: reader.bytes() };
  reader.end();
  return { frame, part: { message, cutId, sequence, checksum, page } };
}

/** @param frame the receiver's frame, which contains the answer's messages */
export function encodePageAnswer(frame: Frame, { result, sequence, detail }: PageAnswer): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter(512).u16(magic).u8(partVersion).bytes(encodeFrame(frame));
  return writer.u8(results.indexOf(result)).u53(sequence).text(detail).finish();
}

/** Throws like `decodeSnapshotPage`. */
export function decodePageAnswer(bytes: Uint8Array): { readonly frame: Frame; readonly answer: PageAnswer } {
  const reader = begin(bytes);
  const frame = decodeFrame(reader.bytes());
  const result = reader.choice(results);
  const answer = { result, sequence: reader.u53(), detail: reader.text(), messages: frame.messages };
  reader.end();
  return { frame, answer };
}

function begin(bytes: Uint8Array): ByteReader {
  const reader = new ByteReader(bytes);
  if (reader.u16() !== magic) throw new MalformedError("not a snapshot page");
  const version = reader.u8();
  if (version !== partVersion) {
    throw new FrameVersionError(`snapshot version ${version}; this node supports version ${partVersion}`);
  }
  return reader;
}

/** The checksum of no bytes. */
export const emptyChecksum = 0x811c_9dc5;

/**
 * Continues a checksum with more bytes. It has 32 bits and resembles Fowler-Noll-Vo, but takes four bytes at a time. It
 * detects pages that were swapped, omitted or damaged, not attacks.
 */
export function addChecksum(before: number, bytes: Uint8Array): number {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const whole = bytes.length - (bytes.length % 4);
  let hash = add(before, bytes.length);
  for (let at = 0; at < whole; at += 4) hash = add(hash, view.getInt32(at));
  for (let at = whole; at < bytes.length; at += 1) hash = add(hash, view.getUint8(at));
  return hash >>> 0;
}

/**
 * Continues a checksum with a page. The mark of the last page counts, too: without it an incomplete state would pass
 * for a complete one.
 */
export function addPage(before: number, { bytes, done }: EncodedPage): number {
  const sum = addChecksum(before, bytes);
  return done ? addChecksum(sum, lastMarker) : sum;
}

const lastMarker = new Uint8Array([1]);

function add(hash: number, word: number): number {
  const product = Math.imul(hash ^ word, 0x0100_0193);
  // A product only carries upwards. Without this step, the first bits of a word would not reach the last bits of the
  // hash.
  return product ^ (product >>> 15);
}
