/**
 * Tracks the sizes of the storages of a node and its peers.
 *
 * Rows share pages, so the space that a command frees can't be forecast. The leader therefore counts only what a
 * command adds to the measured size, and compares the sum with a threshold near the limit.
 */

import { fullAt, shortAt, type StoreStatus } from "../protocol/calls.ts";
import type { NodeId } from "../../raft/entry.ts";

/** The space that is left at a threshold: this share of the limit, and in a small store at least these bytes. */
export type Threshold = { readonly share: number; readonly bytes: number };

/** Beyond this threshold, the leader no longer accepts a command merely because it is expected to free more than it adds. */
export const nearlyFull: Threshold = { share: 0.05, bytes: 90_000 };
/**
 * The last of the space is only for commands that leave nothing behind. It is enough for the rows of one step of a
 * deletion.
 */
export const reserve: Threshold = { share: 0.03, bytes: 80_000 };

export function reaches(threshold: Threshold, size: StoreSize, moreBytes: number): boolean {
  return moreBytes >= bytesBefore(threshold, size);
}

export function bytesBefore(threshold: Threshold, { bytes, limit }: StoreSize): number {
  return limit - bytes - Math.max(threshold.share * limit, threshold.bytes);
}

/** More than a node writes between two measurements of its storage. */
const marginBytes = 64 * 1024 * 1024;

/** Whether a storage is too far from full to be measured before each write. */
export function isFarFromFull({ bytes, limit }: StoreSize): boolean {
  return fullAt * limit - bytes > marginBytes;
}

export interface StoreSize {
  /** The size of all used pages. Free pages do not count, because SQLite uses them again. */
  readonly bytes: number;
  /** What the node may store. */
  readonly limit: number;
  /** Whether a failed write has shown that limit. Peers do not report this. */
  readonly isDiskLimit?: boolean;
}

/** The value of the header `x-raft-store`. */
export function encodeStoreSize({ bytes, limit }: StoreSize): string {
  return `${bytes}/${limit}`;
}

/** Null for a missing or an unknown value. */
export function decodeStoreSize(text: string | null): StoreSize | null {
  const [, bytes, limit] = /^(\d{1,15})\/(\d{1,15})$/.exec(text ?? "") ?? [];
  return bytes === undefined || Number(limit) === 0 ? null : { bytes: Number(bytes), limit: Number(limit) };
}

interface SizeReport {
  readonly size: StoreSize;
  /** When the first call failed since the last response. */
  readonly silentSinceMs: number | null;
}

/**
 * The last known sizes of the peers' storages. A peer is "silent" if calls to it fail. Its size still counts for
 * `countsForMs`, because it may return at any time, and the others should not fill it up meanwhile. After that its size
 * is ignored, so that a lost node can't stop the group for good. A peer that receives no calls, in a quiescent group,
 * is not silent.
 */
export class PeerSizes {
  private readonly reports = new Map<NodeId, SizeReport>();

  /** Called with the header of a peer's response or snapshot. */
  heard(peer: NodeId, header: string | null): void {
    const size = decodeStoreSize(header);
    if (size === null) this.reports.delete(peer);
    else this.reports.set(peer, { size, silentSinceMs: null });
  }

  /**
   * Called with the header of a call that a peer has made. If this node's own calls to that peer fail, the peer
   * receives no entries. So it goes on counting as silent.
   */
  called(peer: NodeId, header: string | null): void {
    const silentSinceMs = this.reports.get(peer)?.silentSinceMs ?? null;
    this.heard(peer, header);
    if (silentSinceMs !== null) this.failed(peer, silentSinceMs);
  }

  failed(peer: NodeId, nowMs: number): void {
    const report = this.reports.get(peer);
    if (report?.silentSinceMs === null) this.reports.set(peer, { ...report, silentSinceMs: nowMs });
  }

  /** Null if the peer's size is unknown, or too old to count. */
  of(peer: NodeId, nowMs: number): StoreSize | null {
    const report = this.reports.get(peer);
    if (report === undefined) return null;
    return nowMs - (report.silentSinceMs ?? nowMs) < countsForMs ? report.size : null;
  }
}

/** How long a silent peer counts. Restarts and deploys are over by then. */
export const countsForMs = 60_000;

type Level = "ok" | "short" | "full";
const levels: readonly Level[] = ["ok", "short", "full"];

/**
 * The reported `Level` falls only when the size is below its threshold by this share of the limit. Otherwise a size
 * near a threshold would log the same change repeatedly.
 */
const slack = 0.02;

/** How long a size is valid. SQLite takes a tenth of a millisecond to compute it, and every message carries it. */
const validMs = { farFromFull: 100, otherwise: 25 } as const;

/** Reads the size of this node's storage, and reports when it gets short of space. */
export class StoreGauge {
  private readonly measure: () => StoreSize;
  private readonly onLevel: (level: Level, size: StoreSize) => void;
  private readonly forecast = new FillForecast();
  /** The index in `levels`. */
  private level = 0;
  private latest: StoreSize = { bytes: 0, limit: 1 };
  private measuredAtMs = Number.NEGATIVE_INFINITY;

  constructor(measure: () => StoreSize, onLevel: (level: Level, size: StoreSize) => void) {
    this.measure = measure;
    this.onLevel = onLevel;
  }

  /** Lets the next reading be a new one. */
  expire(): void {
    this.measuredAtMs = Number.NEGATIVE_INFINITY;
  }

  read(nowMs: number): StoreSize {
    const { latest } = this;
    if (nowMs - this.measuredAtMs < validMs[isFarFromFull(latest) ? "farFromFull" : "otherwise"]) return latest;
    const size = this.measure();
    this.latest = size;
    this.measuredAtMs = nowMs;
    this.forecast.observe(size.bytes, nowMs);
    const share = size.bytes / size.limit;
    const next = Math.min(Math.max(this.level, levelAt(share)), levelAt(share + slack));
    if (next !== this.level) {
      this.level = next;
      this.onLevel(levels[next] ?? "full", size);
    }
    return size;
  }

  status(nowMs: number): StoreStatus {
    const { bytes, limit } = this.read(nowMs);
    const isFull = bytes >= fullAt * limit;
    return { bytes, limit, isFull, fullInMs: this.forecast.fullInMs(bytes, fullAt * limit, nowMs) };
  }
}

function levelAt(share: number): number {
  return [shortAt, fullAt].filter((threshold) => share >= threshold).length;
}

interface Sample {
  readonly atMs: number;
  readonly bytes: number;
}

const everyMs = 10_000;
const maxSamples = 360;
/** A shorter time says nothing about the next hours. */
const minMs = 60_000;

/** Estimates when a storage will be full, from its growth within the last hour. */
export class FillForecast {
  private readonly samples: Sample[] = [];

  /** Called often with the present size. */
  observe(bytes: number, nowMs: number): void {
    const last = this.samples.at(-1);
    if (last !== undefined && nowMs - last.atMs < everyMs) return;
    if (this.samples.length >= maxSamples) this.samples.shift();
    this.samples.push({ atMs: nowMs, bytes });
  }

  /** In how many milliseconds the storage reaches `fullBytes`. Null if it does not grow, or is not observed long enough. */
  fullInMs(bytes: number, fullBytes: number, nowMs: number): number | null {
    const first = this.samples.find(({ atMs }) => nowMs - atMs <= everyMs * maxSamples);
    if (bytes >= fullBytes) return 0;
    if (first === undefined || nowMs - first.atMs < minMs || bytes <= first.bytes) return null;
    return Math.round(((fullBytes - bytes) * (nowMs - first.atMs)) / (bytes - first.bytes));
  }
}
