/**
 * Keeps the entries that a leader has in flight within its part of the isolate's memory.
 *
 * Raft's options allow a leader megabytes of unacknowledged entries for each peer. But one isolate can run the leaders
 * of many groups, and together they could exceed its memory. So the driver counts those entries in the pool `appends`
 * of the `MemoryBudget`, and gives the core options whose limits shrink while that pool is short.
 */

import type { RaftOptions } from "../../raft/options.ts";
import type { Raft } from "../../raft/raft.ts";
import { MemoryBudget, type Share, smallBytes } from "../../support/memory/memory.ts";

/** An entry is in memory as a message and as a frame. */
const copies = 2;
/** Each peer can have this much in flight, or a single entry, so no group waits for another. */
const minBytes = 64 * 1024;

export class AppendWindow {
  private readonly share: Share;
  private peers = 1;

  constructor(memory = new MemoryBudget()) {
    this.share = memory.share("appends");
  }

  /** Returns options whose limits shrink while memory is short. */
  fit(options: RaftOptions): RaftOptions {
    const fit = (maxBytes: number): PropertyDescriptor => ({
      get: () => Math.min(maxBytes, Math.max(minBytes, Math.floor(this.share.allowanceBytes / copies / this.peers))),
    });
    const limits = { maxInflightBytes: fit(options.maxInflightBytes), maxAppendBytes: fit(options.maxAppendBytes) };
    return Object.defineProperties({ ...options }, limits);
  }

  /** Called at the end of each turn. */
  count({ leadership }: Raft): void {
    let bytes = 0;
    for (const { inflightBytes } of leadership?.peers.values() ?? []) bytes += inflightBytes;
    this.peers = Math.max(1, leadership?.peers.size ?? 0);
    if (bytes > smallBytes) this.share.hold(copies * bytes);
    else this.share.release();
  }
}
