/**
 * Detects repeated commands by their idempotency keys.
 *
 * A command with a known key gets the stored result, and is not executed. If a command belongs to a client's session,
 * its key is stored with that session. Other keys are in the table of the group, a ring in which each new key replaces
 * the oldest.
 *
 * A line is one command of a sequence that a client may repeat as a whole, such as a batch. A line must never run after
 * the later lines of its sequence, so the store remembers it even if it had no effect.
 */

import type { Sql } from "../../../support/sql/sql.ts";
import { idempotencyRings } from "../../model/limits.ts";
import type { Command, Idempotency, Origin, StoreRefusal } from "../../model/model.ts";
import { supports } from "../../model/rules.ts";
import {
  anyFingerprint,
  deletedResult,
  type EarlierResult,
  fadingShare,
  type IdempotencyLimits,
  IdempotencyTable,
} from "./idempotency-table.ts";
import { KeyRuns } from "./key-runs.ts";
import type { Meta } from "../schema.ts";
import type { Sessions } from "./sessions.ts";

/** The index of a command in the log, its cluster time, and the rules by which to apply it. */
export interface CommandContext {
  readonly index: number;
  readonly timeMs: number;
  /** Undefined for the newest. */
  readonly rules?: number | undefined;
  readonly origin?: Origin | undefined;
}

/**
 * The largest encoded result that is stored, because a row has 2 MB at most. For a larger result, only the idempotency
 * key is kept. A result can be larger because the limit on its size counts only its items, and under earlier rules
 * counts their characters instead of their bytes.
 */
const maxRowBytes = 1_990_000;
/** The most keys to look up at a time. They are passed to SQLite as one JSON string, which may have 2 MB at most. */
const maxKeys = 512;
/** Given a list of commands, returns the indexes of the commands whose idempotency keys are in neither table. */
const unknownStatement = `SELECT json_group_array(e.key) AS found FROM json_each(?) AS e
  WHERE NOT EXISTS (SELECT 1 FROM kv_remembered AS r WHERE r.key = e.value ->> 2)
    AND NOT EXISTS (SELECT 1 FROM kv_session_commands AS c WHERE c.session = e.value ->> 0 AND c.key = e.value ->> 1)`;

/**
 * The Worker repeats a command if the response was lost, so a key must outlive every repetition. When space runs out,
 * the store first deletes results, and keeps their keys. Only many later keys replace a key, and never while its
 * command may still be repeated. If the ring is full of such recent keys, the store refuses new commands, and the
 * leader delays new lines. Keys that a session deletes move to the table of the group.
 */
export class Deduplicator {
  private readonly sessions: Sessions;
  private readonly table: IdempotencyTable;
  private readonly firstTable: IdempotencyTable;
  private readonly tableWithoutRuns: IdempotencyTable;
  private readonly runs: KeyRuns;
  private readonly sql: Sql;
  /** The commands of the present call of `apply` whose keys `readMany` has found in no row. */
  private unknown = new Set<string>();

  constructor(sql: Sql, meta: Meta, sessions: Sessions, limits: Pick<IdempotencyLimits, "commands" | "bytes">) {
    const { commands, bytes } = limits;
    this.sql = sql;
    this.sessions = sessions;
    this.firstTable = new IdempotencyTable(sql, meta, { commands, bytes, formerCommands: null });
    const more = { commands: commands * idempotencyRings, bytes, formerCommands: commands };
    this.tableWithoutRuns = new IdempotencyTable(sql, meta, more);
    this.runs = new KeyRuns(sql, more.commands);
    this.table = new IdempotencyTable(sql, meta, more, this.runs);
  }

  /** Looks up the keys of a batch of commands together, for later calls of `findAnswer`. */
  readMany(commands: readonly Idempotency[]): void {
    this.unknown.clear();
    if (commands.length < 2) return;
    this.unknown = this.unknownAmong(commands);
  }

  /**
   * Returns the answer to a command that must not be executed, because it has taken effect or its key cannot be stored.
   * Returns null for a command to execute.
   *
   * A line is not refused when the ring is full. The store would not remember that refusal, so a repetition could run
   * the line after later lines.
   */
  findAnswer({ idempotency, isLine }: Command, timeMs: number, rules?: number): Uint8Array | StoreRefusal | null {
    if (idempotency === null) return null;
    const { session } = idempotency;
    if (session !== "" && !this.sessions.use(session, timeMs)) return { reason: "session_expired" };
    const earlier = this.findEarlier(idempotency, timeMs, rules);
    if (earlier === "reused") return { reason: "idempotency_key_reused" };
    if (!supports(rules, "lastingKeys")) return earlier ?? null;
    if (earlier !== undefined) return earlier.length === 0 ? { reason: "result_forgotten" } : earlier;
    return isLine === true || this.table.hasCapacity(timeMs) ? null : { reason: "too_many_keys" };
  }

  /** Whether `findAnswer` will return null for a command outside sessions, after `count` commands with other keys are stored. */
  isNewAfter(count: number, idempotency: Idempotency, timeMs: number, rules?: number): boolean {
    return this.findEarlier(idempotency, timeMs, rules) === undefined && this.table.hasCapacityAfter(count, timeMs);
  }

  /**
   * Whether the leader may propose a line now. The store never refuses a line for lack of capacity. So the leader must
   * check beforehand that the line will not replace a key whose command may still be repeated, even after the commands
   * in flight have been applied.
   */
  takesLines(timeMs: number): boolean {
    return this.table.hasCapacity(timeMs, fadingShare);
  }

  /**
   * Given the first line of a repeated sequence (`Command.laterKeys`), returns the lines whose keys the store has
   * deleted although it still knows a later line. Those lines have run before, and must not run again. A key that may
   * be deleted before its line arrives counts as deleted too.
   */
  forgottenLines({ idempotency: first, laterKeys }: Command, timeMs: number): Idempotency[] {
    if (first === null || laterKeys === undefined) return [];
    const lines = [first.key, ...laterKeys].map((key) => ({ ...first, key, fingerprint: anyFingerprint }));
    const unknown = this.unknownAmong(lines);
    const inRuns = this.table.linesInRuns(lines.map(nameOf), timeMs);
    const haveRows = lines.map((line) => !unknown.has(nameOf(line)) && this.findEarlier(line, timeMs) !== undefined);
    const last = lines.findLastIndex((line, at) => haveRows[at] === true || inRuns.has(nameOf(line)));
    const decided = lines.slice(0, last + 1);
    if (decided.length === 0) return [];
    const fading = this.table.fadingAmong(decided.map(nameOf), timeMs);
    // A line can have both a row and a place in a run, and the one that lasts longer counts.
    const lasts = (name: string, at: number): boolean =>
      (haveRows[at] === true && !fading.has(name)) || inRuns.get(name)?.isFading === false;
    return decided.filter((line, at) => !lasts(nameOf(line), at));
  }

  /** Remembers the keys of these lines again, without results. */
  recall(lines: readonly Idempotency[], timeMs: number, rules?: number): void {
    if (lines.length === 0) return;
    for (const line of lines) this.unknown.delete(nameOf(line));
    this.tableBy(rules).insertKeys(lines.map(ofGroup), timeMs);
  }

  insert(
    idempotency: Idempotency,
    { index, timeMs }: CommandContext,
    whole: Uint8Array,
    rules?: number,
    isLine = false,
  ): void {
    const result = whole.length > maxRowBytes ? deletedResult : whole;
    const isFirst = !supports(rules, "lastingKeys");
    this.unknown.delete(nameOf(idempotency));
    if (idempotency.session === "") {
      const ofLine = supports(rules, "lineRuns") ? "line" : undefined;
      this.tableBy(rules).insert(idempotency, timeMs, result, isLine ? ofLine : "client");
      return;
    }
    const keep = (keys: readonly Idempotency[]): void => this.tableBy(rules).insertKeys(keys.map(ofGroup), timeMs);
    this.sessions.insertCommand(idempotency, { index, timeMs, rules }, result, isFirst ? null : keep);
  }

  /** Called at the end of each batch. */
  write(): void {
    this.sessions.write();
    this.runs.write();
  }

  trimmableBytes(nowMs: number): number {
    return this.table.trimmableBytes(nowMs);
  }

  /** Deletes the oldest keys outside sessions with their results, a part at a time. */
  trim(nowMs: number): void {
    this.table.trim(nowMs);
  }

  /** The time of the oldest key outside sessions, or null. */
  get oldestMs(): number | null {
    return this.table.oldestMs;
  }

  trimsOnlyExpired(nowMs: number, beforeMs: number): boolean {
    return this.table.trimsOnlyExpired(nowMs, beforeMs);
  }

  expire(nowMs: number, beforeMs: number): void {
    this.table.expire(nowMs, beforeMs);
  }

  private tableBy(rules: number | undefined): IdempotencyTable {
    if (supports(rules, "keyRuns")) return this.table;
    return supports(rules, "lastingKeys") ? this.tableWithoutRuns : this.firstTable;
  }

  /** The names of those commands whose keys no table has. */
  private unknownAmong(commands: readonly Idempotency[]): Set<string> {
    // Earlier commands of the same batch count.
    this.sessions.write();
    const unknown = new Set<string>();
    for (let first = 0; first < commands.length; first += maxKeys) {
      const keys = commands.slice(first, first + maxKeys).map((one) => [one.session, one.key, nameOf(one)] as const);
      const [row] = this.sql.exec<{ found: string }>(unknownStatement, JSON.stringify(keys)).toArray();
      for (const at of JSON.parse(row?.found ?? "[]") as number[]) unknown.add(keys[at]?.[2] ?? "");
    }
    return unknown;
  }

  private findEarlier(idempotency: Idempotency, timeMs: number, rules?: number): EarlierResult {
    const mayHaveRow = !this.unknown.has(nameOf(idempotency));
    if (idempotency.session === "") return this.tableBy(rules).lookup(idempotency, timeMs, mayHaveRow);
    if (!mayHaveRow) return undefined;
    const earlier = this.sessions.findCommand(idempotency);
    if (earlier !== undefined || !supports(rules, "lastingKeys")) return earlier;
    // The key stays known for the life of its session, unless too many later keys have replaced it.
    return this.table.lookup(ofGroup(idempotency), 0);
  }
}

function ofGroup(idempotency: Idempotency): Idempotency {
  return { ...idempotency, key: nameOf(idempotency) };
}

/** The key of a command in the table of the group. Clients cannot send a key with a line break. */
function nameOf({ session, key }: Idempotency): string {
  return session === "" ? key : `${session}\n${key}`;
}
