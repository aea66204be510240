/**
 * Keeps the end of each node's log for the live page, because no route of a deployment returns the terms of entries.
 */

import type { RaftLog } from "../../../raft/log.ts";

export interface SeenLog {
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly commitIndex: number;
  /** The terms of the latest entries, ending with that of `lastIndex`. */
  readonly terms: readonly number[];
}

/** At least as many as the page has columns. */
const keptTerms = 16;

/** By the name of a node's object. An entry outlasts its instance, so a stopped node keeps the log with which it ended. */
export const seenLogs = new Map<string, SeenLog>();

/** Call it in an event of that object, because older terms are read from its storage. */
export function recordLog(object: string, log: RaftLog): void {
  const { firstIndex, lastIndex, commitIndex } = log;
  const first = Math.max(firstIndex, lastIndex - keptTerms + 1);
  try {
    const terms = Array.from({ length: lastIndex - first + 1 }, (_, at) => log.term(first + at) ?? 0);
    seenLogs.set(object, { firstIndex, lastIndex, commitIndex, terms });
  } catch {
    // The emulated network can refuse a read. That must not fail the node's call, so the page keeps the earlier log.
  }
}
