/**
 * Counts what Cloudflare bills for a node, across its restarts.
 *
 * The status of a node shows its requests, written rows and time awake in this calendar month, from which the cost of a
 * group is estimated. Storing these counts is itself billed. So the meter counts in memory, and `NodeMonitoring` saves
 * it only now and then. The incarnation shows how many instances have ended without saving.
 */

import { monthStartMs, type NodeUsage } from "../protocol/monitor.ts";

/** Counts since some earlier time, which only grow. */
export type UsageCounts = Pick<NodeUsage, "rows" | "reads" | "writes">;

export interface StoredUsage extends NodeUsage {
  readonly incarnation: number;
}

/** Cloudflare bills 20 incoming WebSocket messages as one request. */
export const messageRequests = 1 / 20;

const nothing = { requests: 0, rows: 0, awakeMs: 0, reads: 0, writes: 0 } as const;

export class UsageMeter {
  /** The billed requests since the last `read`. */
  requests = 0;
  private usage: NodeUsage;

  private counted: UsageCounts;
  private awakeSinceMs: number | null;
  private readonly incarnation: number;
  private readonly count: () => UsageCounts;

  /** @param stored null for a node that has never saved its usage */
  constructor(
    stored: StoredUsage | null,
    { incarnation, isAwake }: { readonly incarnation: number; readonly isAwake: boolean },
    count: () => UsageCounts,
  ) {
    const nowMs = Date.now();
    const { incarnation: last, ...usage } = stored ?? {
      ...nothing,
      firstMs: nowMs,
      sinceMs: nowMs,
      incarnation: incarnation - 1,
    };
    this.usage = usage;

    this.incarnation = incarnation;
    this.count = count;
    this.awakeSinceMs = isAwake ? nowMs : null;
    // Instances that have ended without saving their usage are estimated: each has had one request, and has written one
    // row for its start. An idle node writes that row only when it wakes.
    const starts = incarnation - last;
    const counted = count();
    this.counted = { ...counted, rows: counted.rows - starts + (isAwake ? 0 : 1) };
    this.requests = starts - 1;
  }

  read(): NodeUsage {
    const [nowMs, now, before] = [Date.now(), this.count(), this.counted];
    const monthMs = monthStartMs(nowMs);
    if (this.usage.sinceMs < monthMs) this.usage = { ...this.usage, ...nothing, sinceMs: monthMs };
    const { requests, rows, awakeMs, reads, writes } = this.usage;
    this.usage = {
      ...this.usage,
      requests: requests + this.requests,
      rows: rows + now.rows - before.rows,
      awakeMs: awakeMs + Math.max(0, nowMs - (this.awakeSinceMs ?? nowMs)),
      reads: reads + now.reads - before.reads,
      writes: writes + now.writes - before.writes,
    };
    this.requests = 0;
    this.counted = now;
    if (this.awakeSinceMs !== null) this.awakeSinceMs = nowMs;
    return this.usage;
  }

  /** Returns the usage for the storage, and records whether the node is awake from now on. */
  save(isAwake: boolean): StoredUsage {
    const usage = this.read();

    this.awakeSinceMs = isAwake ? Date.now() : null;
    return { ...usage, incarnation: this.incarnation };
  }
}
