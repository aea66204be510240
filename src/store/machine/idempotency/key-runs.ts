/**
 * Stores the successive idempotency keys of a client in one row of the ring.
 *
 * Rows that are written are billed, and a row for each key adds to the cost of every write. But the client numbers its
 * keys, as in `…-1`, `…-2`. So up to 32 such keys with short results share one row, a run. It has a receipt for each
 * key: its time, fingerprint and result. `IdempotencyTable` uses runs from `runRules` on. From `lineRunRules` on, the
 * lines of a batch form runs too. Their keys are numbered as in `…/1`, `…/2`.
 */

import { ByteReader, ByteWriter, concatenate } from "../../../support/bytes/records.ts";
import type { Sql } from "../../../support/sql/sql.ts";
import { lineRunsVersion, runsVersion, schemaVersion, versionOf } from "../schema.ts";

/** What the store keeps of a command. */
export interface Receipt {
  readonly timeMs: number;
  readonly fingerprint: Uint8Array;
  readonly result: Uint8Array;
}

interface NumberedReceipt extends Receipt {
  /** The number of its key within the run. */
  readonly number: number;
  /** The slot that its key has taken. */
  readonly slot: number;
}

interface Run {
  readonly slot: number;
  /** The encoded receipts of the run's keys, the newest first. */
  readonly receipts: Uint8Array;
}

/**
 * The most keys in a run. A run of this many plain puts fits into one page of the database. This number and the next
 * two are rules of the replicated state.
 */
const keysPerRun = 32;
/** The largest result in a run. Such results stay as long as their keys, outside the limit for the bytes of results. */
const maxResultBytes = 128;
/**
 * A run moves to the slot of its newest key when its row is more than this part of the ring behind that key. That is
 * well below `fadingShare`.
 */
const maxLagShare = 1 / 20;

/** Raises the version of the tables with the first run of a kind. It is part of the digests that nodes compare. */
const raiseVersion = `UPDATE kv_meta SET schema_version = schema_version + ?1
  WHERE (schema_version - ${schemaVersion}) & ?1 = 0`;

export type RunKind = "client" | "line";

/** The client numbers its keys after a hyphen, and the Worker the lines of a batch after a slash. */
const numberedKey = /[-/]([1-9]\d{0,8})$/;

/**
 * A key in a run uses up a slot of the ring like any other key, but writes no row there. The run's row is in the slot
 * of one of its keys, and has that key's time. When the ring is about to overwrite that slot, the row moves to the slot
 * of the run's newest key. So no key is deleted, and no command is refused, earlier than with a row for each key.
 */
export class KeyRuns {
  private readonly sql: Sql;
  private readonly slots: number;
  /** The runs that have grown in the present batch. */
  private readonly unwritten = new Map<string, Run>();
  /** Until lines have formed a run, a lookup of their keys needs no statement. */
  private hasLines: boolean;

  constructor(sql: Sql, slots: number) {
    this.sql = sql;
    this.slots = slots;
    this.hasLines = (((versionOf(sql) ?? schemaVersion) - schemaVersion) & lineRunsVersion) !== 0;
  }

  find(key: string): Receipt | undefined {
    const parts = splitKey(key);
    if (parts === undefined || (parts.kind === "line" && !this.hasLines)) return undefined;
    return receiptIn(this.read(parts.name), parts.number);
  }

  /**
   * Those of these keys that are in runs of lines. Each has its own time, and the slot of its run's newest key, because
   * the ring deletes the run only there.
   */
  linesAmong(keys: readonly string[]): { key: string; timeMs: number; slot: number }[] {
    if (!this.hasLines) return [];
    let run = { name: "", receipts: [] as NumberedReceipt[] };
    return keys.flatMap((key) => {
      const parts = splitKey(key);
      if (parts?.kind !== "line") return [];
      if (parts.name !== run.name) run = { name: parts.name, receipts: [...receiptsOf(this.read(parts.name))] };
      const [newest, own] = [run.receipts[0], run.receipts.find(({ number }) => number === parts.number)];
      return newest === undefined || own === undefined ? [] : { key, timeMs: own.timeMs, slot: newest.slot };
    });
  }

  /** The time of the newest key in a row. Undefined if the row is not a run. */
  newestMs(rowKey: string): number | undefined {
    const run = this.inRow(rowKey);
    return run && readReceipt(new ByteReader(run.receipts)).timeMs;
  }

  /** Adds the key that has taken this empty slot. Returns false if it needs a row of its own. */
  add(key: string, slot: number, { timeMs, fingerprint, result }: Receipt): boolean {
    const parts = splitKey(key);
    if (parts === undefined) return false;
    const { name, number, kind } = parts;
    const run = this.read(name);
    if (run === undefined) this.sql.exec(raiseVersion, kind === "line" ? lineRunsVersion : runsVersion);
    this.hasLines ||= kind === "line";
    // A key that is used again every day must not grow its run.
    if (receiptIn(run, number) !== undefined) return false;
    const added = encodeReceipt({ number, slot, timeMs, fingerprint, result });
    const receipts = run === undefined ? added : concatenate([added, run.receipts]);
    if (run !== undefined && (slot - run.slot + this.slots) % this.slots <= maxLagShare * this.slots) {
      this.unwritten.set(name, { slot: run.slot, receipts });
    } else this.moveToNewest(name, receipts);
    return true;
  }

  /**
   * Called before `rows` are deleted from the ring. If one of them is a run whose newest key has another slot and is
   * later than `afterMs`, the run moves to that slot, and so survives the deletion. A run of lines moves at any age: a
   * repeated batch would run its lines again if they were deleted before an earlier line with a row of its own.
   */
  rescue(rows: readonly { readonly key: string }[], afterMs = Number.NEGATIVE_INFINITY): void {
    for (const { key } of rows) {
      const run = this.inRow(key);
      if (run === undefined) continue;
      const newest = readReceipt(new ByteReader(run.receipts));
      const isNeeded = newest.timeMs > afterMs || /\/\d+$/.test(key);
      if (newest.slot !== run.slot && isNeeded) this.moveToNewest(key, run.receipts);
      else this.unwritten.delete(key);
    }
  }

  /** Like `rescue`, but a run keeps only its keys that are later than `expiredMs`. */
  expire(rows: readonly { readonly key: string }[], expiredMs: number): void {
    for (const { key } of rows) {
      const kept = [...receiptsOf(this.inRow(key))].filter(({ timeMs }) => timeMs > expiredMs);
      if (kept.length > 0) this.moveToNewest(key, concatenate(kept.map(encodeReceipt)));
      else this.unwritten.delete(key);
    }
  }

  /** Writes the runs that have grown. Called at the end of each batch of commands. */
  write(): void {
    for (const { slot, receipts } of this.unwritten.values()) {
      this.sql.exec("UPDATE kv_remembered SET fingerprint = ? WHERE slot = ?", receipts, slot);
    }
    this.unwritten.clear();
  }

  private moveToNewest(name: string, receipts: Uint8Array): void {
    const { slot, timeMs } = readReceipt(new ByteReader(receipts));
    this.sql.exec("INSERT OR REPLACE INTO kv_remembered VALUES (?, ?, ?, ?, x'')", slot, name, timeMs, receipts);
    this.unwritten.delete(name);
  }

  private inRow(rowKey: string): Run | undefined {
    return rowKey.startsWith("\n") ? this.read(rowKey) : undefined;
  }

  private read(name: string): Run | undefined {
    const grown = this.unwritten.get(name);
    if (grown !== undefined) return grown;
    const statement = "SELECT slot, fingerprint FROM kv_remembered WHERE key = ?";
    const [row] = this.sql.exec<{ slot: number; fingerprint: ArrayBuffer }>(statement, name).toArray();
    return row && { slot: row.slot, receipts: new Uint8Array(row.fingerprint) };
  }
}

export function fitsRun(key: string, result: Uint8Array, kind: RunKind): boolean {
  return result.length <= maxResultBytes && splitKey(key)?.kind === kind;
}

/** No key begins with a line break, so the name of a run is free. */
function splitKey(key: string): { readonly name: string; readonly number: number; readonly kind: RunKind } | undefined {
  const match = numberedKey.exec(key);
  if (match === null) return undefined;
  const count = Number(match[1]);
  const name = `\n${key.slice(0, match.index + 1)}${Math.floor(count / keysPerRun)}`;
  return { name, number: count % keysPerRun, kind: key[match.index] === "/" ? "line" : "client" };
}

function receiptIn(run: Run | undefined, number: number): Receipt | undefined {
  for (const receipt of receiptsOf(run)) if (receipt.number === number) return receipt;
  return undefined;
}

function* receiptsOf(run: Run | undefined): Generator<NumberedReceipt, void> {
  if (run === undefined) return;
  for (const reader = new ByteReader(run.receipts); reader.remaining > 0;) yield readReceipt(reader);
}

function encodeReceipt({ number, slot, timeMs, fingerprint, result }: NumberedReceipt): Uint8Array {
  return new ByteWriter().u8(number).u32(slot).u53(timeMs).bytes(fingerprint).bytes(result).finish();
}

function readReceipt(reader: ByteReader): NumberedReceipt {
  return {
    number: reader.u8(),
    slot: reader.u32(),
    timeMs: reader.u53(),
    fingerprint: reader.bytes(),
    result: reader.bytes(),
  };
}
