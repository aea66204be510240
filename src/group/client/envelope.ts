/**
 * Encodes a command of `raftGroup` with what `exactlyOnce` needs to recognize its repetition.
 *
 * `raftGroup().propose()` retries a command whose response was lost, so the log can have it twice. It therefore wraps
 * the user's bytes in an envelope with an id. On the nodes, `exactlyOnce` opens the envelope, and returns the stored
 * result if it has seen that id before.
 */

import { equalBytes } from "../../support/bytes/compare.ts";
import { laterFormat } from "../../support/bytes/later-format.ts";
import { ByteReader, ByteWriter, unlessMalformed } from "../../support/bytes/records.ts";
import { type KeyTags, tagBytes } from "./call-keys.ts";

/** Without a key of its caller, a command has a drawn id. */
export interface Envelope extends KeyTags {
  /** How long the result is kept. */
  readonly keptMs: number;
  /** Whether the result may share its row. That is format 2. */
  readonly mayShare?: boolean;
  readonly command: Uint8Array;
  /** Missing in a sweep, and in an envelope of 0.9.0. */
  readonly extras?: Extras | undefined;
}

interface Extras {
  /** The secret from which the random values of `apply` follow. */
  readonly seed: Uint8Array;
  /** Whether the caller says that the command frees space. */
  readonly frees: boolean;
}

/** The first byte of an envelope's result. */
export const outcomes = { returned: 0, reused: 1, forgotten: 2 } as const;
/**
 * A longer result is not stored for repetitions. A row has at most 2 MB, and a failed statement would stop the group.
 */
export const maxKeptResultBytes = 1_900_000;
const seedBytes = 32;

/**
 * The first bytes of each envelope. A group may also get plain commands from callers without `raftGroup`. No UTF-8 text
 * begins like this, so such commands are not taken for envelopes. The number of the format follows them.
 */
const marker = Uint8Array.of(0xc1, 0x6f, 0x6e, 0x63, 0x65, 0xf5, 0x9b);
const formats = { ownRow: 1, sharedRow: 2, expiry: 3 } as const;

/** The command that only deletes expired results. Only a leader proposes it, and 0.10.0 stops at it. */
export const encodeExpiry = (): Uint8Array => Uint8Array.of(...marker, formats.expiry);

export function isExpiry(bytes: Uint8Array): boolean {
  return bytes.length === marker.length + 1 && formatOf(bytes) === formats.expiry;
}

export function drawExtras(frees: boolean): Extras {
  return { seed: crypto.getRandomValues(new Uint8Array(seedBytes)), frees };
}

export function encodeEnvelope({ id, fingerprint, keptMs, mayShare, command, extras }: Envelope): Uint8Array {
  const writer = new ByteWriter(command.length + 128).raw(marker).u8(mayShare ? formats.sharedRow : formats.ownRow);
  writer.raw(id).raw(fingerprint).u53(keptMs).bytes(command);
  return (extras === undefined ? writer : writer.raw(extras.seed).flag(extras.frees)).finish();
}

function formatOf(bytes: Uint8Array): number {
  return equalBytes(bytes.subarray(0, marker.length), marker) ? (bytes[marker.length] ?? 0) : 0;
}

/** Whether no caller may send this. */
export function isLaterEnvelope(bytes: Uint8Array): boolean {
  return formatOf(bytes) > formats.sharedRow;
}

/** Throws an error that stops the node. Taken for a plain command, the envelope would change its state in another way. */
export function refuseLaterEnvelope(bytes: Uint8Array): void {
  if (isLaterEnvelope(bytes) && !isExpiry(bytes)) {
    throw new Error(laterFormat(`an envelope of format ${formatOf(bytes)}`));
  }
}

/** Returns undefined for a plain command, and for that of `encodeExpiry`. */
export function decodeEnvelope(bytes: Uint8Array): Envelope | undefined {
  refuseLaterEnvelope(bytes);
  const format = formatOf(bytes);
  if (format === 0) return undefined;
  const reader = new ByteReader(bytes.subarray(marker.length + 1));
  return unlessMalformed(() => ({
    mayShare: format === formats.sharedRow,
    id: reader.raw(tagBytes),
    fingerprint: reader.raw(tagBytes),
    keptMs: reader.u53(),
    command: reader.bytes(),
    extras: reader.remaining > seedBytes ? { seed: reader.raw(seedBytes), frees: reader.u8() === 1 } : undefined,
  }));
}
