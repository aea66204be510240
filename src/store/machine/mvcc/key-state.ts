/**
 * The state of a key at a revision, and the interface that reads it.
 *
 * A `KeyState` is all that the store knows of a key without its value.
 */

import type { LeaseId, Revisions } from "../../model/model.ts";
import { type KeyRange, type KeyText, latin1FromBytes } from "../../model/key-text.ts";
import type { SqlRow } from "../../../support/sql/sql.ts";

export interface KeyState extends Revisions {
  readonly key: KeyText;
  /** The row of `kv_revisions` with the value. 0 for a put that is not written yet. */
  readonly position: number;
  /** An earlier row of the key (see `jumpTarget`). */
  readonly jump: number;
  /** How many times the key was put since its creation. 0 if it is deleted. */
  readonly version: number;
  readonly lease: LeaseId;
  readonly valueBytes: number;
  /**
   * The bytes that the key's content type and metadata count towards a quota. Missing if that size must be read from
   * the row.
   */
  readonly detailBytes?: number;
  /** Only present for a put that is not written yet. */
  readonly content?: Content;
  /**
   * Present only if a pending deletion has deleted the key, but has not written the row of that delete yet. It is the
   * state in the key's newest written row, to which `position` also points.
   */
  readonly unwritten?: KeyState;
}

/** The parts of an item that only the history has. */
export interface Content {
  readonly value: Uint8Array;
  readonly contentType: string;
  readonly metadata: string;
  /** The length of the value. Present only if `value` is a getter that reads the history at each use. */
  readonly valueBytes?: number;
}

export function valueBytesOf(content: Content): number {
  return content.valueBytes ?? content.value.length;
}

export const noContent: Content = { value: new Uint8Array(0), contentType: "", metadata: "" };

export interface KeyStateRow extends SqlRow {
  key: ArrayBuffer;
  position: number;
  jump: number;
  create_revision: number;
  mod_revision: number;
  version: number;
  lease: string;
  value_bytes: number;
}

export function keyStateOf(row: KeyStateRow): KeyState {
  return {
    key: latin1FromBytes(row.key),
    position: row.position,
    jump: row.jump,
    createRevision: row.create_revision,
    modRevision: row.mod_revision,
    version: row.version,
    lease: row.lease,
    valueBytes: row.value_bytes,
  };
}

export function exists(state: KeyState | undefined): state is KeyState {
  return state !== undefined && state.version > 0;
}

/**
 * The earlier row of the key that a new row points to, so that readers can skip rows. Positions are divided into eras of
 * equal length, and a row points to the key's newest row of an earlier era than its own. A reader of an old revision
 * jumps from era to era, and then walks within one. So it reads some thousand rows of a million, even if all are of one
 * key.
 */
export function jumpTarget(position: number, before: KeyState | undefined, eraRows: number): number {
  if (before === undefined) return 0;
  const isSameEra = Math.floor(before.position / eraRows) === Math.floor(position / eraRows);
  return isSameEra ? before.jump : before.position;
}

export interface ScanOptions {
  readonly reverse?: boolean;
  /** Includes deleted keys that compaction has not removed yet. */
  readonly withDeleted?: boolean;
  /** With `withDeleted`: keys whose deletion is before this position may be left out. */
  readonly deletedFrom?: number;
}

export interface KeyView {
  /** Undefined for a missing key. */
  get(key: KeyText): KeyState | undefined;
  /** The keys of a range in order. During the scan, keys after the last returned one may change. */
  scan(range: KeyRange, options?: ScanOptions): Iterable<KeyState>;
  count(range: KeyRange): number;
}
