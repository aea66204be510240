/** The size of a node's storage, and the header in which nodes exchange it. */

import type { NodeId } from "../../raft/entry.ts";

export interface StoreSize {
  /** The size of all used pages. Free pages do not count, because SQLite uses them again. */
  readonly bytes: number;
  /** What the node may store. */
  readonly limit: number;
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

interface Report {
  readonly size: StoreSize;
  /** When the first call failed since the last response. */
  readonly silentSinceMs: number | null;
}

/**
 * The last known sizes of the peers' storages. A peer that no longer responds counts for a while: it may return at any
 * time, and the others should not fill it up meanwhile. Then it no longer counts, so that a lost node can't stop the
 * group for good. A peer that receives no calls, in a quiescent group, is not silent.
 */
export class PeerSizes {
  private readonly reports = new Map<NodeId, Report>();

  /** Called with the header of a peer's response or snapshot. Releases that do not know the header send none. */
  heard(peer: NodeId, header: string | null): void {
    const size = decodeStoreSize(header);
    if (size === null) this.reports.delete(peer);
    else this.reports.set(peer, { size, silentSinceMs: null });
  }

  /** Called with the header of a peer's call. A peer that only calls receives no entries, so it stays silent. */
  called(peer: NodeId, header: string | null): void {
    const silentSinceMs = this.reports.get(peer)?.silentSinceMs ?? null;
    this.heard(peer, header);
    if (silentSinceMs !== null) this.failed(peer, silentSinceMs);
  }

  /** Called when a call to a peer has failed. */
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
