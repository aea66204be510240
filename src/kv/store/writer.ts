/** Writes puts and deletes to the history, the index, the leases and the counters. */

import { utf8Bytes } from "../../bytes/utf8.ts";
import { type LeaseId, noLease } from "../model.ts";
import { detailBytesOf } from "./details.ts";
import { type History, rowFrameBytes } from "./history.ts";
import type { KeyIndex } from "./key-index.ts";
import { type Content, exists, jumpTarget, type KeyState, noContent } from "./key-state.ts";
import { bytesFromLatin1, type KeyText } from "./key-text.ts";
import type { LargeDeletions, WriteContext } from "./large-deletions.ts";
import type { Leases } from "./leases.ts";
import type { PastLeases } from "./past-leases.ts";
import type { Meta } from "./schema.ts";
import type { Usages } from "./usage.ts";

/** The lease of a key after a put. */
export interface PutLease {
  readonly id: LeaseId;
  /** Above 0 if the put creates a lease for this key alone. */
  readonly ttlMs: number;
}

export interface Put {
  readonly key: KeyText;
  readonly content: Content;
  readonly lease: PutLease;
  /** The newest state of the key, which may be deleted. */
  readonly before: KeyState | undefined;
}

export class StoreWriter {
  private readonly meta: Meta;
  private readonly history: History;
  private readonly index: KeyIndex;
  private readonly leases: Leases;
  private readonly pastLeases: PastLeases;
  private readonly largeDeletions: LargeDeletions;
  private readonly usages: Usages;
  private readonly eraRows: number;

  constructor(
    meta: Meta,
    history: History,
    index: KeyIndex,
    leases: Leases,
    pastLeases: PastLeases,
    largeDeletions: LargeDeletions,
    usages: Usages,
    eraRows: number,
  ) {
    this.meta = meta;
    this.history = history;
    this.index = index;
    this.leases = leases;
    this.pastLeases = pastLeases;
    this.largeDeletions = largeDeletions;
    this.usages = usages;
    this.eraRows = eraRows;
  }

  put({ key, content, lease, before: planned }: Put, at: WriteContext): void {
    const before = planned?.unwritten === undefined ? planned : this.largeDeletions.settle(key);
    if (exists(before)) this.pastLeases.keep(before);
    this.moveLease(exists(before) ? before.lease : noLease, key, lease, at.timeMs);
    if (!exists(before)) this.meta.keys += 1;
    this.usages.change(key, before, content);
    this.append(key, { ...revisionsAfterPut(before, at.revision), lease: lease.id }, content, before, at);
  }

  /** Deletes an existing key, given its state. */
  delete(before: KeyState, at: WriteContext): void {
    this.pastLeases.keep(before);
    this.leases.detach(before.lease, before.key);
    this.meta.keys -= 1;
    this.usages.change(before.key, before, undefined);
    this.append(before.key, { createRevision: 0, version: 0, lease: noLease }, noContent, before, at);
  }

  private append(
    key: KeyText,
    row: { readonly createRevision: number; readonly version: number; readonly lease: LeaseId },
    content: Content,
    before: KeyState | undefined,
    { revision, timeMs }: WriteContext,
  ): void {
    this.meta.lastPosition += 1;
    const position = this.meta.lastPosition;
    const jump = jumpTarget(position, before, this.eraRows);
    const keyBytes = bytesFromLatin1(key);
    const previous = before?.position ?? 0;
    const { createRevision, version, lease } = row;
    const { value, contentType, metadata } = content;
    this.history.append({
      position,
      revision,
      timeMs,
      previous,
      jump,
      createRevision,
      version,
      lease,
      key: keyBytes,
      contentType,
      metadata,
      value,
    });
    this.meta.sizeBytes += rowFrameBytes + keyBytes.length + value.length + contentType.length + utf8Bytes(metadata);
    const sizes = { valueBytes: value.length, detailBytes: detailBytesOf(content) };
    this.index.set({ key, position, jump, createRevision, modRevision: revision, version, lease, ...sizes }, before);
  }

  private moveLease(old: LeaseId, key: KeyText, { id, ttlMs }: PutLease, nowMs: number): void {
    if (old === id) return;
    this.leases.detach(old, key);
    if (ttlMs > 0) this.leases.add({ id, ttlMs, expiresAtMs: nowMs + ttlMs, ownKey: key });
    else if (id !== noLease) this.leases.attach(id, key);
  }
}

/** The creation revision and the version of a key after a put. */
export function revisionsAfterPut(
  before: KeyState | undefined,
  revision: number,
): { readonly createRevision: number; readonly version: number } {
  return exists(before)
    ? { createRevision: before.createRevision, version: before.version + 1 }
    : { createRevision: revision, version: 1 };
}
