/**
 * Lets the effects of a closed object travel in its backup.
 *
 * A restore asks whether to send the effects of an export, because a running object may have sent them since. An object
 * that `RAFT_MAINTENANCE` has closed sends none, so its effects need no such choice. It copies each into a due row of
 * its schedules. The object that opens with those rows turns them into effects again.
 *
 * A later restore of that backup brings the rows once more, and the effects must not happen twice. So each copy names
 * its "origin", a random number for the object that has made it. An object stores a mark for each origin with the last
 * effect that it has had, and a restore leaves marks as they are.
 */

import type { Sql } from "../../support/sql/sql.ts";
import { readMark, writeMark } from "../base/marks.ts";
import type { Clock } from "../base/parts.ts";

/** The id of a copy is this plus the number of its effect, and so above those of schedules. */
export const firstCopyId = 2 ** 52;
/**
 * A copy has this prefix in place of the name of a method, followed by the other columns of the effect as JSON. No
 * class can have a method of such a name.
 */
const prefix = "#effect ";
const maxBytesPerCommand = 32_000_000;
const uncopied = `replicated_effects WHERE ${firstCopyId} + number NOT IN (SELECT id FROM replicated_schedules)`;
/** The name of the mark that stores this object's origin. */
const originMark = "effects origin";
/**
 * Returns the name of the mark that stores the number of the last effect that this object has had from an origin. One
 * number is enough, because effects are copied and taken over in the order of their numbers.
 */
const lastMark = (origin: number): string => `effects of ${origin}`;

export interface EffectCopy {
  readonly scheduleId: number;
  /** Missing in a copy by 0.7.0. */
  readonly origin: number | undefined;
  /** The effect's number in the object that has made the copy. */
  readonly number: number;
  readonly target: string;
  readonly id: string;
  readonly endsMs: number;
  readonly method: string | null;
  readonly effect: Uint8Array;
}

/** Copies the oldest effects that have no copy yet. Writes nothing if there are none, because a write needs another backup. */
export function copyEffects(sql: Sql, { clusterMs, timeMs }: Clock): void {
  const select = `SELECT number, id, length(effect) AS bytes FROM ${uncopied} ORDER BY number`;
  const rows = sql.exec<{ number: number; id: string; bytes: number }>(select).toArray();
  let total = 0;
  const last = rows.filter(({ bytes }) => (total += bytes) <= maxBytesPerCommand).at(-1);
  if (last === undefined) return;
  // The id of an effect is a random UUID.
  const origin = readMark(sql, originMark) ?? Number.parseInt(last.id.slice(-12), 16);
  writeMark(sql, originMark, origin);
  noteEffect(sql, { origin, number: last.number });
  const insert = `INSERT INTO replicated_schedules SELECT ${firstCopyId} + number, ?, ?,
    ? || json_array(target, id, ends_ms, method, CAST(? AS INTEGER)), effect FROM ${uncopied} AND number <= ?`;
  sql.exec(insert, clusterMs, timeMs, prefix, origin, last.number);
}

/** Notes that this object has had the effects of an origin up to this one. Returns false if that was known. */
export function noteEffect(sql: Sql, { origin, number }: Pick<EffectCopy, "origin" | "number">): boolean {
  if (origin === undefined) return true;
  if (number <= (readMark(sql, lastMark(origin)) ?? 0)) return false;
  writeMark(sql, lastMark(origin), number);
  return true;
}

/** Returns the id of the effect if this is the method of a copy. */
export function copiedEffectId(method: string): string | undefined {
  return method.startsWith(prefix) ? (JSON.parse(method.slice(prefix.length)) as string[])[1] : undefined;
}

export function firstEffectCopy(sql: Sql): EffectCopy | null {
  const select = "SELECT id, method, args FROM replicated_schedules WHERE id > ? AND method LIKE ? ORDER BY id LIMIT 1";
  const [row] = sql
    .exec<{ id: number; method: string; args: ArrayBuffer }>(select, firstCopyId, `${prefix}%`)
    .toArray();
  if (row === undefined) return null;
  const [target, id, endsMs, method, origin] = JSON.parse(row.method.slice(prefix.length)) as [
    string,
    string,
    number,
    string | null,
    number?,
  ];
  return {
    scheduleId: row.id,
    origin,
    number: row.id - firstCopyId,
    target,
    id,
    endsMs,
    method,
    effect: new Uint8Array(row.args),
  };
}
