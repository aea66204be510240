/** Checks that cluster time follows true time from one entry to the next: never faster, and slower only by faults. */

import type { Entry } from "../../../../src/raft/entry.ts";
import type { Raft } from "../../../../src/raft/raft.ts";
import { demand } from "../../../../src/tools/lab/checks/violation.ts";

/** Stamps and clocks have whole milliseconds, so each node that adopts the time may add an error of one. */
const roundingMs = 2;
/** The maximum number of such nodes between two entries. */
const handoversPerMs = 0.02;

export class Stamps {
  /** The maximum drift of a clock; null if clocks are set, and prove nothing. */
  private readonly driftRate: number | null;
  /** The true time of each entry's creation, by term and index. */
  private readonly madeAtMs = new Map<string, number>();
  /** What a fault may lose beyond its duration; null if some faults have no known duration. */
  private readonly maxLossMs: number | null;
  private readonly faults: { readonly atMs: number; durationMs: number }[] = [];

  constructor(driftRate: number | null, maxLossMs: number | null = null) {
    this.driftRate = driftRate;
    this.maxLossMs = maxLossMs;
  }

  /** Records a fault that begins at this true time. Those of one moment count as one. */
  fault(atMs: number, durationMs: number): void {
    const last = this.faults.at(-1);
    if (last?.atMs === atMs) last.durationMs = Math.max(last.durationMs, durationMs);
    else this.faults.push({ atMs, durationMs });
  }

  /** Records the entries that a leader has created at this true time. */
  leads({ log, term }: Raft, trueMs: number): void {
    let first = log.lastIndex + 1;
    while (first > log.firstIndex && log.term(first - 1) === term && !this.madeAtMs.has(name(term, first - 1))) {
      first -= 1;
    }
    if (first > log.lastIndex) return;
    const previous = { index: first - 1, term: log.term(first - 1) ?? 0, timeMs: log.timeMs(first - 1) };
    let before: Pick<Entry, "index" | "term" | "timeMs"> = previous;
    for (const entry of log.read(first, log.lastIndex, Number.POSITIVE_INFINITY)) {
      this.made(entry, before, trueMs);
      before = entry;
    }
  }

  private made(entry: Entry, before: Pick<Entry, "index" | "term" | "timeMs">, trueMs: number): void {
    this.madeAtMs.set(name(entry.term, entry.index), trueMs);
    const passedMs = entry.timeMs - before.timeMs;
    demand(
      passedMs >= 0,
      "cluster time",
      () => `entry ${entry.index} is stamped ${-passedMs} ms before the one before`,
    );
    // The time of the first entry is unknown, and that of entries from before the node's start.
    const trueBeforeMs = this.madeAtMs.get(name(before.term, before.index));
    if (trueBeforeMs === undefined || this.driftRate === null) return;
    const mostMs = (trueMs - trueBeforeMs) * (1 + this.driftRate + handoversPerMs) + roundingMs;
    demand(
      passedMs <= mostMs,
      "cluster time",
      () => `entry ${entry.index} is stamped ${passedMs} ms after the one before, in ${trueMs - trueBeforeMs} ms`,
    );
    const { maxLossMs } = this;
    if (maxLossMs === null) return;
    const lostMs = (trueMs - trueBeforeMs) * (1 - this.driftRate - handoversPerMs) - passedMs;
    const allowedMs = this.faults
      .filter(({ atMs, durationMs }) => atMs + durationMs + maxLossMs >= trueBeforeMs)
      .reduce((sum, { durationMs }) => sum + durationMs + maxLossMs, 0);
    demand(
      lostMs <= Math.max(allowedMs, maxLossMs),
      "cluster time",
      () => `${lostMs} ms were lost before entry ${entry.index}, and faults explain ${allowedMs} ms`,
    );
  }
}

function name(term: number, index: number): string {
  return `${term}.${index}`;
}
