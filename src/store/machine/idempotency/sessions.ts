/**
 * Stores client sessions and the results of their commands.
 *
 * The idempotency keys of ordinary commands share one ring, in which busy clients displace the results of others. A
 * client can instead open a session with a time to live, and name it in its commands. The session keeps the keys and
 * results of its own latest commands, and ends when it has not been used for that time. The sequence of a command is a
 * number that orders it within its session.
 */

import { AppendedRows } from "../../../support/sql/insert-rows.ts";
import type { Sql, SqlRow } from "../../../support/sql/sql.ts";
import { repetitionWindowMs } from "../../model/limits.ts";
import type { CommandBody, Idempotency } from "../../model/model.ts";
import type { SessionStatus } from "../../model/query-model.ts";
import { supports } from "../../model/rules.ts";
import { equalBytes } from "../../../support/bytes/compare.ts";
import { openedMsOf, ownedBy } from "../../model/session-id.ts";
import { noAuthor } from "../mvcc/authors.ts";
import { deletedResult, type EarlierResult } from "./idempotency-table.ts";

export interface SessionLimits {
  readonly sessions: number;
  /** How many recent commands each session keeps. */
  readonly commands: number;
  /** The most bytes of their results together. */
  readonly bytes: number;
}

interface Session {
  readonly id: string;
  readonly ttlMs: number;
  usedMs: number;
  /** The totals of the session's stored commands. Null until the session is used on this node. */
  stored: StoredCommands | null;
}

/**
 * A session's settled commands, which are too old for the Worker to repeat: their number, and the bytes of their
 * results. A full store may delete these commands.
 */
export interface SettledSession {
  readonly id: string;
  readonly commands: number;
  readonly bytes: number;
  /** True if the session has no newer commands, and has not been used lately. */
  readonly isIdle: boolean;
}

interface SettledRow extends SqlRow {
  id: string;
  commands: number;
  bytes: number;
  last: number;
}

interface StoredCommands {
  commands: number;
  bytes: number;
  lastSequence: number;
}

interface SessionRow extends SqlRow {
  id: string;
  ttl_ms: number;
  used_ms: number;
}

interface CommandRow extends SqlRow {
  fingerprint: ArrayBuffer;
  result: ArrayBuffer;
}

interface OldRow extends SqlRow {
  key: string;
  fingerprint: ArrayBuffer;
  sequence: number;
  bytes: number;
}

/** The time of a session's use is written only if the stored time is older than the TTL divided by this number. */
const usePart = 8;
/**
 * From `exactRules` on, the sequence of a command is at least its time in milliseconds multiplied by this, so it also
 * shows the command's age. Under earlier rules it is the command's index in the log.
 */
const sequencesPerMs = 1000;
/** How many commands are deleted at a time, because finding the oldest reads all of them. */
const deletedAtOnce = 64;
/** The most sessions that end in one timer command. */
const expiredAtOnce = 16;
/**
 * Rows are buffered until the end of a turn. A result longer than this is written at once, so that the buffer stays
 * small.
 */
const maxBufferedBytes = 4096;

/**
 * A session lives for at least its time to live after its last use, and for at most an eighth longer. So most uses need
 * no write. Its commands are stored in the order of the log.
 */
export class Sessions {
  /** Appends to the table of commands. */
  private readonly sql: AppendedRows;
  private readonly limits: SessionLimits;
  private readonly sessions: Map<string, Session>;
  /**
   * The cached time at which the next session expires. Null if there is no session, and undefined if it must be
   * computed again.
   */
  private earliest: number | null | undefined = undefined;
  private noResultBeforeMs = 0;

  constructor(sql: Sql, limits: SessionLimits) {
    this.sql = new AppendedRows(sql, "kv_session_commands", ["session", "key", "sequence", "fingerprint", "result"]);
    this.limits = limits;
    const rows = sql.exec<SessionRow>("SELECT id, ttl_ms, used_ms FROM kv_sessions ORDER BY id").toArray();
    this.sessions = new Map(
      rows.map(({ id, ttl_ms: ttlMs, used_ms: usedMs }) => [id, { id, ttlMs, usedMs, stored: null }]),
    );
  }

  /** Returns false if there are too many sessions. */
  open(id: string, ttlMs: number, nowMs: number): boolean {
    if (this.sessions.size >= this.limits.sessions) return false;
    this.sql.exec("INSERT INTO kv_sessions (id, ttl_ms, used_ms) VALUES (?, ?, ?)", id, ttlMs, nowMs);
    this.sessions.set(id, { id, ttlMs, usedMs: nowMs, stored: null });
    this.earliest = undefined;
    return true;
  }

  /** The sessions that an author has opened, or all for `noAuthor`, in the order of their ids. */
  list(author: string, nowMs: number): SessionStatus[] {
    const isListed = author === noAuthor ? () => true : ownedBy(author);
    return [...this.sessions.values()]
      .filter((session) => isListed(session.id) && nowMs < expiryOf(session))
      .map((session) => ({ id: session.id, ttlMs: session.ttlMs, remainingMs: expiryOf(session) - nowMs }))
      .sort((one, other) => (one.id < other.id ? -1 : 1));
  }

  /** Renews a session. Returns false if it does not exist or has expired. */
  use(id: string, nowMs: number): boolean {
    const session = this.sessions.get(id);
    if (session === undefined || nowMs >= expiryOf(session)) return false;
    if (nowMs - session.usedMs <= session.ttlMs / usePart) return true;
    if (expiryOf(session) === this.earliest) this.earliest = undefined;
    session.usedMs = nowMs;
    this.sql.exec("UPDATE kv_sessions SET used_ms = ? WHERE id = ?", nowMs, id);
    return true;
  }

  findCommand({ session, key, fingerprint }: Idempotency): EarlierResult {
    const statement = "SELECT fingerprint, result FROM kv_session_commands WHERE session = ? AND key = ?";
    const [row] = this.sql.exec<CommandRow>(statement, session, key).toArray();
    if (row === undefined) return undefined;
    return equalBytes(new Uint8Array(row.fingerprint), fingerprint) ? new Uint8Array(row.result) : "reused";
  }

  /** @param keep receives the keys whose results are deleted, the oldest first, unless it is null */
  insertCommand(
    { session: id, key, fingerprint }: Idempotency,
    { index, timeMs, rules }: { readonly index: number; readonly timeMs: number; readonly rules: number | undefined },
    result: Uint8Array,
    keep: ((keys: readonly Idempotency[]) => void) | null,
  ): void {
    const stored = this.storedCommands(id);
    const sequence = supports(rules, "timedSequences")
      ? Math.max(stored.lastSequence + 1, timeMs * sequencesPerMs)
      : index;
    this.sql.append([id, key, sequence, fingerprint, result]);
    if (result.length > maxBufferedBytes) this.write();
    stored.lastSequence = sequence;
    stored.commands += 1;
    stored.bytes += result.length;
    const { commands, bytes } = this.limits;
    if (stored.commands >= commands + deletedAtOnce || stored.bytes > bytes) this.deleteOldest(id, keep);
  }

  write(): void {
    this.sql.write();
  }

  /**
   * Ends expired sessions, a few at a time. Returns false if there were none.
   *
   * @param maxBytes ends no further session after so many bytes of results
   */
  expire(nowMs: number, maxBytes: number): boolean {
    const expired = [...this.sessions.values()].filter((session) => expiryOf(session) <= nowMs);
    expired.sort((one, other) => expiryOf(one) - expiryOf(other) || (one.id < other.id ? -1 : 1));
    let bytes = 0;
    for (const { id } of expired.slice(0, expiredAtOnce)) {
      if (bytes >= maxBytes) break;
      bytes += this.storedCommands(id).bytes;
      this.end(id);
    }
    return expired.length > 0;
  }

  /** What the sessions keep of commands that the Worker cannot repeat any more, whose sequences are `upTo` or less. */
  settled(nowMs: number): { readonly upTo: number; readonly sessions: SettledSession[] } {
    const settledMs = nowMs - repetitionWindowMs;
    const upTo = Math.max(1, settledMs * sequencesPerMs);
    // A search for a session would read each row that it passes in full, with its result. A scan reads only the beginnings.
    const statement = `SELECT session AS id, total(sequence <= ?1) AS commands, max(sequence) AS last,
      total(iif(sequence <= ?1, length(result), 0)) AS bytes FROM kv_session_commands GROUP BY session`;
    const rows = this.sql.exec<SettledRow>(statement, upTo).toArray();
    const stored = new Map(rows.map((row) => [row.id, row]));
    const byUse = [...this.sessions.values()].sort((one, other) => one.usedMs - other.usedMs);
    const sessions = byUse.map(({ id, usedMs }) => {
      const { commands = 0, bytes = 0, last = 0 } = stored.get(id) ?? {};
      return { id, commands, bytes, isIdle: usedMs <= settledMs && last <= upTo };
    });
    return { upTo, sessions };
  }

  /** Returns the time of the oldest result, or null. One that is later than `beforeMs` may be an earlier time, which needs no scan. */
  oldestResultMs(beforeMs: number): number | null {
    if (this.sessions.size === 0) return null;
    const earliestMs = Math.max(this.noResultBeforeMs, Math.min(...[...this.sessions.keys()].map(openedMsOf)));
    if (earliestMs > beforeMs) return earliestMs;
    const timeMs = this.oldestResult()?.timeMs ?? null;
    this.noResultBeforeMs = timeMs ?? this.noResultBeforeMs;
    return timeMs;
  }

  /** Returns the command that deletes the results of one session up to this time, or null if there are none. */
  trimming(beforeMs: number): CommandBody | null {
    const oldest = this.oldestResult();
    if (oldest === undefined || oldest.timeMs > beforeMs) return null;
    return { kind: "trimSessions", ids: [oldest.id], upTo: (beforeMs + 1) * sequencesPerMs };
  }

  private oldestResult(): { id: string; timeMs: number } | undefined {
    const statement = `SELECT session AS id, sequence / ${sequencesPerMs} AS timeMs FROM kv_session_commands
      WHERE length(result) > 0 ORDER BY sequence LIMIT 1`;
    return this.sql.exec<{ id: string; timeMs: number }>(statement).toArray()[0];
  }

  /** See the command `trimSessions`. The keys stay or the session ends, so no command runs twice. */
  trim(ids: readonly string[], upTo: number): void {
    for (const id of ids) {
      if (!this.sessions.has(id)) continue;
      if (upTo === 0) this.end(id);
      else this.deleteResults(id, upTo);
    }
  }

  /** The time at which the first session expires. Null if there are none. */
  get nextExpiryMs(): number | null {
    if (this.earliest === undefined) {
      this.earliest = null;
      for (const session of this.sessions.values()) {
        this.earliest = Math.min(this.earliest ?? Number.POSITIVE_INFINITY, expiryOf(session));
      }
    }
    return this.earliest;
  }

  private end(id: string): void {
    this.sql.exec("DELETE FROM kv_session_commands WHERE session = ?", id);
    this.sql.exec("DELETE FROM kv_sessions WHERE id = ?", id);
    this.sessions.delete(id);
    this.earliest = undefined;
  }

  /** Writes the rows again, because SQLite frees no page for rows that only shrink. */
  private deleteResults(id: string, upTo: number): void {
    const stored = this.storedCommands(id);
    const old = "FROM kv_session_commands WHERE session = ? AND sequence <= ?";
    const statement = `SELECT key, fingerprint, sequence, length(result) AS bytes ${old} ORDER BY key`;
    const rows = this.sql.exec<OldRow>(statement, id, upTo).toArray();
    this.sql.exec(`DELETE ${old}`, id, upTo);
    for (const { key, sequence, fingerprint, bytes } of rows) {
      this.sql.append([id, key, sequence, fingerprint, deletedResult]);
      stored.bytes -= bytes;
    }
  }

  /** Keeps the latest commands within the limits. */
  private deleteOldest(id: string, keep: ((keys: readonly Idempotency[]) => void) | null): void {
    const stored = this.storedCommands(id);
    const count = stored.bytes > this.limits.bytes ? this.countBeyondBytes(id) : stored.commands - this.limits.commands;
    const statement = `SELECT key, fingerprint, sequence, length(result) AS bytes FROM kv_session_commands
      WHERE session = ? ORDER BY sequence LIMIT ?`;
    const rows = this.sql.exec<OldRow>(statement, id, count).toArray();
    const last = rows.at(-1);
    if (last === undefined) return;
    keep?.(rows.map(({ key, fingerprint }) => ({ session: id, key, fingerprint: new Uint8Array(fingerprint) })));
    this.sql.exec("DELETE FROM kv_session_commands WHERE session = ? AND sequence <= ?", id, last.sequence);
    stored.commands -= count;
    stored.bytes -= rows.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /**
   * How many of the oldest commands to delete if the bytes exceed the limit: it keeps only half as many bytes, so that
   * this does not happen again soon.
   */
  private countBeyondBytes(id: string): number {
    const statement =
      "SELECT length(result) AS bytes FROM kv_session_commands WHERE session = ? ORDER BY sequence DESC";
    const rows = this.sql.exec<{ bytes: number }>(statement, id).toArray();
    let bytes = 0;
    const beyond = rows.findIndex((row, index) => {
      bytes += row.bytes;
      return index > 0 && (index >= this.limits.commands || bytes > this.limits.bytes / 2);
    });
    return beyond < 0 ? 0 : rows.length - beyond;
  }

  private storedCommands(id: string): StoredCommands {
    const session = this.sessions.get(id);
    if (session === undefined) throw new Error("the session of a command does not exist");
    if (session.stored === null) {
      const statement = `SELECT count(*) AS commands, ifnull(sum(length(result)), 0) AS bytes,
        ifnull(max(sequence), 0) AS lastSequence FROM kv_session_commands WHERE session = ?`;
      const [row] = this.sql.exec<SqlRow & StoredCommands>(statement, id).toArray();
      session.stored = { commands: 0, bytes: 0, lastSequence: 0, ...row };
    }
    return session.stored;
  }
}

function expiryOf({ usedMs, ttlMs }: Session): number {
  return usedMs + ttlMs + Math.ceil(ttlMs / usePart);
}
