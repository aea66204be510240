/** Chooses the commands that delete old history and results, in a store whose history has both limits. */

import { earliestOf, expirySlackMs, type ExpiryWindow } from "../../node/contract/remains.ts";
import type { Command, CommandBody } from "../model/model.ts";
import type { Retention } from "../model/retention.ts";
import type { Deduplicator } from "./idempotency/deduplicator.ts";
import type { Sessions } from "./idempotency/sessions.ts";
import type { HistoryCompaction } from "./mvcc/compaction.ts";
import type { StoreParts } from "./store-parts.ts";

interface Sources {
  readonly parts: StoreParts;
  readonly compaction: HistoryCompaction;
  readonly deduplicator: Deduplicator;
  readonly sessions: Sessions;
  retention(): Retention;
  readonly savedRevision: (() => number | undefined) | undefined;
}

const dayMs = 86_400_000;
/** How long a change is given to reach the bucket: most of the bound's last day. The mark of the saved revision is rarely renewed. */
const backupMs = 20 * 3_600_000;
/** A window opens at least this long before its end, so that the followers find it open too. */
const earlyMs = 60_000;

/** A window opens a day late, so that one command deletes the remains of a day. */
function windowAfter(expiredMs: number): ExpiryWindow {
  return { fromMs: expiredMs + dayMs, byMs: expiredMs + expirySlackMs };
}

const upkeep: readonly CommandBody["kind"][] = [
  "compact",
  "expireIdempotency",
  "raise",
  "timer",
  "trimIdempotency",
  "trimSessions",
];

/** Whether a command is like those of `Remains` and the timer, which name no key. */
export function isUpkeep(command: Command | undefined): boolean {
  return command?.idempotency === null && upkeep.includes(command.body.kind);
}

export class Remains {
  private readonly sources: Sources;

  constructor(sources: Sources) {
    this.sources = sources;
  }

  window(timeMs: number, keepMs: number): ExpiryWindow | null {
    const { deduplicator, sessions } = this.sources;
    const ageMs = this.ageMs(keepMs);
    if (ageMs === null) return null;
    const results = [deduplicator.oldestMs, sessions.oldestResultMs(timeMs - ageMs)];
    const windows = results.map((atMs) => (atMs === null ? null : windowAfter(atMs + ageMs)));
    return earliestOf([this.historyWindow(timeMs, ageMs), ...windows]);
  }

  next(timeMs: number, keepMs: number, isUnanimous: boolean): CommandBody | null {
    const { deduplicator, sessions } = this.sources;
    const ageMs = this.ageMs(keepMs);
    if (ageMs === null) return null;
    const beforeMs = timeMs - ageMs;
    const body = this.ofHistory(timeMs, ageMs) ?? sessions.trimming(beforeMs);
    if (body !== null || (deduplicator.oldestMs ?? Infinity) > beforeMs) return body;
    // The earlier command leaves the rules as they are, but would delete keys of the last day too.
    if (deduplicator.trimsOnlyExpired(timeMs, beforeMs)) return { kind: "trimIdempotency" };
    return isUnanimous ? { kind: "expireIdempotency", beforeMs } : null;
  }

  /**
   * A compaction keeps the events of its revision with their previous values, so it has to go one revision further. If there is none,
   * the store first gets a revision without changes.
   */
  private ofHistory(timeMs: number, ageMs: number): CommandBody | null {
    const { parts, compaction } = this.sources;
    const { meta, history } = parts;
    // Timer commands continue it.
    if (compaction.isPending || timeMs < (this.historyWindow(timeMs, ageMs)?.fromMs ?? Infinity)) return null;
    const position = history.firstPosition(history.revisionAt(timeMs - ageMs, meta) + 1, meta);
    const expired = history.revisionBefore(position);
    const mayWait = expired > (history.firstReplacement(meta.forgottenPosition)?.revision ?? expired);
    if (mayWait && timeMs < this.savedMs(expired)) return { kind: "compact", revision: expired };
    return { kind: expired < meta.revision ? "compact" : "raise", revision: expired + 1 };
  }

  private historyWindow(timeMs: number, ageMs: number): ExpiryWindow | null {
    const { meta, history } = this.sources.parts;
    const first = history.firstReplacement(meta.forgottenPosition);
    if (first === null) return null;
    const { fromMs, byMs } = windowAfter(first.time_ms + ageMs);
    if (timeMs < fromMs) return { fromMs, byMs };
    const savedMs = this.savedMs(first.revision);
    return { fromMs: Math.max(fromMs, savedMs - earlyMs), byMs: savedMs > fromMs ? savedMs : byMs };
  }

  /**
   * Returns when the bucket will have the revision after this one, or 0 if nothing waits for that. A backup can only be continued
   * while its last state is readable, and without that the time since could not be restored.
   */
  private savedMs(revision: number): number {
    const { meta, history } = this.sources.parts;
    if (revision === meta.revision || revision < (this.sources.savedRevision?.() ?? Infinity)) return 0;
    const next = history.after(history.firstPosition(revision + 1, meta) - 1);
    // A revision without changes still shows the state before it (`hasLastState`).
    return next?.revision === revision + 1 ? next.time_ms + backupMs : 0;
  }

  /** Null for a store that keeps its remains. No change is deleted before a backup could have saved it. */
  private ageMs(keepMs: number): number | null {
    const retention = this.sources.retention();
    return retention.kind === "revisions" && retention.ageMs !== undefined ? Math.max(retention.ageMs, keepMs) : null;
  }
}
