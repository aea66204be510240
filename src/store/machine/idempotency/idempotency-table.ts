/**
 * Stores the idempotency keys of commands outside sessions, with their results.
 *
 * The table `kv_remembered` is a ring of numbered slots. Each row has a key, a fingerprint of its request, and its
 * result. When the results take too many bytes, the oldest are emptied while their keys stay, so a late repetition
 * still takes no effect. Successive numbered keys of one client can share a row, which is called a run (`KeyRuns`).
 */

import { AppendedRows } from "../../../support/sql/insert-rows.ts";
import type { Sql, SqlRow } from "../../../support/sql/sql.ts";
import { idempotencyWindowMs, repetitionWindowMs } from "../../model/limits.ts";
import type { Idempotency } from "../../model/model.ts";
import { equalBytes } from "../../../support/bytes/compare.ts";
import { fitsRun, type KeyRuns, type Receipt, type RunKind } from "./key-runs.ts";
import type { Meta } from "../schema.ts";

interface RememberedRow extends SqlRow {
  time_ms: number;
  fingerprint: ArrayBuffer;
  result: ArrayBuffer;
}

interface OldestRow extends SqlRow {
  slot: number;
  key: string;
  time_ms: number;
  bytes: number;
}

/** The approximate size of a row without its result. It includes the copy of the key in the table's SQL index. */
const rowBytes = 150;
/**
 * The most that one command trims, so that applying it takes little time. It deletes no further row once the results
 * have reached `bytes`.
 */
const trimLimits = { rows: 1024, bytes: 4 * 1024 * 1024 } as const;
/**
 * The part of the ring that other writes may replace while one request runs. A key in the oldest part of this size is
 * fading: it is known now, but may be gone when the request's next command is applied.
 */
export const fadingShare = 0.1;

const emptyResults = "UPDATE kv_remembered SET result = x'' WHERE length(result) > 0 AND";
const columns = ["slot", "key", "time_ms", "fingerprint", "result"];

/**
 * The outcome of looking up an idempotency key. It is the stored result of the earlier command, or empty bytes if that
 * result was deleted. It is `reused` if a different command has used the key, and undefined if the key is unknown.
 */
export type EarlierResult = Uint8Array | "reused" | undefined;

/** Replaces a deleted result. No real result is empty. */
export const deletedResult = new Uint8Array(0);

/** The fingerprint of a key whose command is not known any more. It matches any request. */
export const anyFingerprint = new Uint8Array(0);

export interface IdempotencyLimits {
  /** The most commands in the table. */
  readonly commands: number;
  /** The most bytes of their results together. */
  readonly bytes: number;
  /**
   * How many slots the ring had by the rules of 0.1.0, because old rows may still be in those slots. Null
   * to apply those rules, which delete a key together with its result.
   */
  readonly formerCommands: number | null;
}

/**
 * A ring of slots in the order in which commands took effect. A new command overwrites the oldest one. So the table and
 * the work of each command are bounded, and deletes, which are billed, are rare. A row that is older than
 * `idempotencyWindowMs` counts as deleted, even if it is still in the table.
 */
export class IdempotencyTable {
  private readonly sql: Sql;
  private readonly meta: Meta;
  private readonly limits: IdempotencyLimits;
  private readonly runs: KeyRuns | undefined;

  /** @param runs missing for the rules before `runRules` */
  constructor(sql: Sql, meta: Meta, limits: IdempotencyLimits, runs?: KeyRuns) {
    this.runs = runs;
    this.sql = sql;
    this.meta = meta;
    this.limits = limits;
  }

  /** @param mayHaveRow false if the key is known to have no row of its own */
  lookup(idempotency: Idempotency, nowMs: number, mayHaveRow = true): EarlierResult {
    const inRun = resultOf(this.runs?.find(idempotency.key), idempotency, nowMs);
    if (inRun !== undefined || !mayHaveRow) return inRun;
    const statement = "SELECT time_ms, fingerprint, result FROM kv_remembered WHERE key = ?";
    const [row] = this.sql.exec<RememberedRow>(statement, idempotency.key).toArray();
    if (row === undefined) return undefined;
    const [fingerprint, result] = [new Uint8Array(row.fingerprint), new Uint8Array(row.result)];
    return resultOf({ timeMs: row.time_ms, fingerprint, result }, idempotency, nowMs);
  }

  /**
   * Whether the next command can be stored without replacing the key of a command that may still be repeated.
   *
   * @param spareShare the fraction of the ring that other commands may overwrite before that command is stored
   */
  hasCapacity(nowMs: number, spareShare = 0): boolean {
    const { sql, meta, limits } = this;
    const next = meta.remembered + Math.floor(limits.commands * spareShare);
    if (next < limits.commands) return true;
    const slot = next % limits.commands;
    // Runs leave slots empty. The nearest row before such a slot is no younger than its key.
    const statement = "SELECT time_ms FROM kv_remembered WHERE slot BETWEEN ? AND ? ORDER BY slot DESC LIMIT 1";
    const [oldest] = sql.exec<{ time_ms: number }>(statement, slot - (next - meta.remembered), slot).toArray();
    return oldest === undefined || nowMs - oldest.time_ms >= repetitionWindowMs;
  }

  /**
   * Whether `hasCapacity` will be true after `count` further commands, provided that this was true for each lower count.
   * Those commands can move a run into the slot: when one of them reaches its row, the run moves to the slot of its newest key.
   * So a run counts with the time of that key.
   */
  hasCapacityAfter(count: number, nowMs: number): boolean {
    const { sql, meta, limits } = this;
    // This many commands could wrap around the ring and overwrite each other. The comparison uses the smallest size of
    // the ring, which is that under the rules of 0.1.0.
    if (count >= (limits.formerCommands ?? limits.commands)) return false;
    const next = meta.remembered + count;
    if (next < limits.commands) return true;
    const statement = "SELECT key, time_ms FROM kv_remembered WHERE slot = ?";
    const [row] = sql.exec<{ key: string; time_ms: number }>(statement, next % limits.commands).toArray();
    return row === undefined || nowMs - (this.runs?.newestMs(row.key) ?? row.time_ms) >= repetitionWindowMs;
  }

  /**
   * Stores a command in the next slot.
   *
   * @param runKind the kind of run that the key may join
   */
  insert(
    { key, fingerprint }: Pick<Idempotency, "key" | "fingerprint">,
    nowMs: number,
    result: Uint8Array,
    runKind?: RunKind,
  ): void {
    const { sql, meta, limits } = this;
    const slot = meta.remembered % limits.commands;
    // The key replaces the slot's row, and an expired row with the same key.
    const replaced = this.release("slot = ? OR key = ?", slot, key);
    const runs = runKind !== undefined && fitsRun(key, result, runKind) ? this.runs : undefined;
    if (runs !== undefined && replaced > 0) sql.exec("DELETE FROM kv_remembered WHERE slot = ? OR key = ?", slot, key);
    if (runs?.add(key, slot, { timeMs: nowMs, fingerprint, result }) !== true) {
      sql.exec("INSERT OR REPLACE INTO kv_remembered VALUES (?, ?, ?, ?, ?)", slot, key, nowMs, fingerprint, result);
      meta.rememberedBytes += result.length;
    }
    meta.remembered += 1;
    meta.rememberedFrom = Math.max(meta.rememberedFrom, meta.remembered - limits.commands);
    // Any number of the oldest commands can be without a result already.
    for (let rows = 1; this.hasExcess; rows = Math.min(2 * rows, trimLimits.rows)) this.deleteOldest(rows);
  }

  /** Stores commands whose results are deleted: the same as an `insert` for each. */
  insertKeys(commands: readonly Pick<Idempotency, "key" | "fingerprint">[], nowMs: number): void {
    const { meta, limits } = this;
    // A single result may exceed the limit, until the next command deletes it.
    if (meta.rememberedBytes > limits.bytes) {
      for (const command of commands) this.insert(command, nowMs, deletedResult);
      return;
    }
    const slots = this.nextSlots(commands.length);
    const replaced = "slot IN (SELECT value FROM json_each(?)) OR key IN (SELECT value FROM json_each(?))";
    const keys = commands.map(({ key }) => key);
    this.release(replaced, JSON.stringify(slots), JSON.stringify(keys));
    const rows = new AppendedRows(this.sql, "kv_remembered", columns, "INSERT OR REPLACE");
    for (const [at, { key, fingerprint }] of commands.entries()) {
      rows.append([slots[at] ?? 0, key, nowMs, fingerprint, deletedResult]);
    }
    rows.write();
    meta.remembered += commands.length;
    meta.rememberedFrom = Math.max(meta.rememberedFrom, meta.remembered - limits.commands);
  }

  /** Those of these keys whose own rows may not outlast a request. */
  fadingAmong(keys: readonly string[], nowMs: number): ReadonlySet<string> {
    const statement = `SELECT key, slot, time_ms AS timeMs FROM kv_remembered
      WHERE key IN (SELECT value FROM json_each(?))`;
    const rows = this.sql
      .exec<{ key: string; slot: number; timeMs: number }>(statement, JSON.stringify(keys))
      .toArray();
    return new Set(rows.filter((row) => this.isFading(row, keys.length, nowMs)).map(({ key }) => key));
  }

  /** Those of these keys that runs of lines have, each with whether it may not outlast a request there. */
  linesInRuns(keys: readonly string[], nowMs: number): ReadonlyMap<string, { readonly isFading: boolean }> {
    const known = this.runs?.linesAmong(keys).filter(({ timeMs }) => nowMs - timeMs < idempotencyWindowMs) ?? [];
    return new Map(known.map((line) => [line.key, { isFading: this.isFading(line, keys.length, nowMs) }]));
  }

  /** About how many bytes the commands take. 0 while the oldest one may still be repeated. */
  trimmableBytes(nowMs: number): number {
    const { meta } = this;
    const [oldest] = this.oldest(1);
    if (oldest === undefined || nowMs - oldest.time_ms < repetitionWindowMs) return 0;
    return (meta.remembered - this.sequenceOf(oldest.slot)) * rowBytes + meta.rememberedBytes;
  }

  /** Deletes the oldest commands with their keys, a part at a time, except those that may still be repeated. */
  trim(nowMs: number): void {
    const upToMs = nowMs - repetitionWindowMs;
    this.deleteUpTo(upToMs, (rows) => this.runs?.rescue(rows, upToMs));
  }

  /** Like `trim`, but only for expired commands up to `beforeMs`. A run that stays loses its expired keys. */
  expire(nowMs: number, beforeMs: number): void {
    const expiredMs = nowMs - idempotencyWindowMs;
    this.deleteUpTo(Math.min(beforeMs, expiredMs), (rows) => this.runs?.expire(rows, expiredMs));
  }

  get oldestMs(): number | null {
    return this.oldest(1)[0]?.time_ms ?? null;
  }

  /** Whether `trim` would delete only expired keys. Those that a session has moved here count up to `beforeMs`, like the session's own. */
  trimsOnlyExpired(nowMs: number, beforeMs: number): boolean {
    return this.oldest(trimLimits.rows).every(({ key, time_ms: timeMs }) =>
      key.includes("\n", 1) ? timeMs <= beforeMs : (this.runs?.newestMs(key) ?? timeMs) <= nowMs - idempotencyWindowMs,
    );
  }

  /** @param rescue is called before the rows are deleted */
  private deleteUpTo(upToMs: number, rescue: (rows: readonly OldestRow[]) => void): void {
    const { sql, meta } = this;
    const rows = this.oldest(trimLimits.rows);
    let [count, bytes] = [0, 0];
    for (const row of rows) {
      if (row.time_ms > upToMs || bytes >= trimLimits.bytes) break;
      bytes += row.bytes;
      count += 1;
    }
    const [first, last] = [rows[0], rows[count - 1]];
    if (first === undefined || last === undefined) return;
    rescue(rows.slice(0, count));
    sql.exec("DELETE FROM kv_remembered WHERE slot >= ? AND slot <= ?", first.slot, last.slot);
    meta.rememberedBytes -= bytes;
    meta.rememberedFrom = Math.max(meta.rememberedFrom, this.sequenceOf(last.slot) + 1);
  }

  /** Whether a key expires during a request with `count` lines, or is among the next to be replaced. */
  private isFading({ slot, timeMs }: { slot: number; timeMs: number }, count: number, nowMs: number): boolean {
    const ring = this.limits.commands;
    const ahead = (slot + ring - (this.meta.remembered % ring)) % ring;
    return timeMs <= nowMs - idempotencyWindowMs + repetitionWindowMs || ahead < count + Math.floor(ring * fadingShare);
  }

  private nextSlots(count: number): number[] {
    return Array.from({ length: count }, (_, at) => (this.meta.remembered + at) % this.limits.commands);
  }

  /** The oldest rows up to the end of the ring, in order. */
  private oldest(limit: number): OldestRow[] {
    const statement =
      "SELECT slot, key, time_ms, length(result) AS bytes FROM kv_remembered WHERE slot >= ? ORDER BY slot LIMIT ?";
    const next = this.meta.remembered % this.limits.commands;
    const rows = this.sql.exec<OldestRow>(statement, next, limit).toArray();
    return rows.length > 0 ? rows : this.sql.exec<OldestRow>(statement, 0, limit).toArray();
  }

  /** The newest command that had a slot, counted from 0. */
  private sequenceOf(slot: number): number {
    const { meta, limits } = this;
    const newest = meta.remembered - 1;
    return newest - ((newest - slot + limits.commands) % limits.commands);
  }

  /** Whether results must be deleted. The newest one stays. */
  private get hasExcess(): boolean {
    const { meta, limits } = this;
    return meta.rememberedBytes > limits.bytes && meta.rememberedFrom < meta.remembered - 1;
  }

  /**
   * Deletes the oldest results while they exceed the limit of bytes, but those of `most` commands at most. A slot can
   * be empty, because a key that was used again has moved to a new one.
   */
  private deleteOldest(most: number): void {
    const { sql, meta, limits } = this;
    const ring = limits.formerCommands ?? limits.commands;
    const [first, former] = [meta.rememberedFrom % limits.commands, meta.rememberedFrom % ring];
    const statement =
      "SELECT slot, key, time_ms, length(result) AS bytes FROM kv_remembered WHERE slot >= ? AND slot < ?";
    let count = Math.min(most, limits.commands - first, meta.remembered - meta.rememberedFrom);
    const rowsFrom = (slot: number): [number, OldestRow][] => {
      const found = sql.exec<OldestRow>(statement, slot, slot + count).toArray();
      return found.map((row) => [row.slot - slot, row]);
    };
    let rows = new Map(rowsFrom(first));
    // A command without a row in its slot may date from before the ring grew.
    if (rows.size < count) {
      count = Math.min(count, ring - former);
      // With runs, empty slots are common, and the former slot may hold a recent command.
      const isFormer = ([, row]: [number, OldestRow]): boolean =>
        this.runs === undefined || meta.timeMs - row.time_ms >= idempotencyWindowMs;
      if (former < first) rows = new Map([...rowsFrom(former).filter(isFormer), ...rows]);
    }
    const slots: number[] = [];
    for (let at = 0; at < count && this.hasExcess; at += 1) {
      const row = rows.get(at);
      meta.rememberedFrom += 1;
      meta.rememberedBytes -= row?.bytes ?? 0;
      if (row !== undefined) slots.push(row.slot);
    }
    const change = limits.formerCommands === null ? "DELETE FROM kv_remembered WHERE" : emptyResults;
    sql.exec(`${change} slot IN (SELECT value FROM json_each(?))`, JSON.stringify(slots));
  }

  /** Called before rows are replaced. Returns their number. */
  private release(condition: string, ...bindings: (number | string)[]): number {
    const statement = `SELECT key, length(result) AS bytes FROM kv_remembered WHERE ${condition}`;
    const rows = this.sql.exec<{ key: string; bytes: number }>(statement, ...bindings).toArray();
    for (const { bytes } of rows) this.meta.rememberedBytes -= bytes;
    this.runs?.rescue(rows);
    return rows.length;
  }
}

function resultOf(receipt: Receipt | undefined, { fingerprint }: Idempotency, nowMs: number): EarlierResult {
  if (receipt === undefined || nowMs - receipt.timeMs >= idempotencyWindowMs) return undefined;
  return receipt.fingerprint.length === 0 || equalBytes(receipt.fingerprint, fingerprint) ? receipt.result : "reused";
}
