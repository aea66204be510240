/**
 * Opens and closes a replicated object for a plain one that moves in or back. docs/internals/moves.md has the protocol.
 *
 * While data moves between a plain object and a replicated one, at most one of them may take writes. The replicated
 * object stores a number for that, its "residence". It is 0 before any move, odd while the object is closed, and even
 * while it serves. The plain object raises it step by step, with commands that the leader passes to `changeResidence`.
 *
 * A move must not overwrite an object that callers have already used. Rows that only the class's setup has inserted,
 * its "seeds", do not count as a use.
 */

import { quoted } from "../../support/sql/table-shape.ts";
import type { Sql } from "../../support/sql/sql.ts";
import {
  deleteMarks,
  isHalfRestored,
  isVacant,
  marksAfter,
  residenceIn,
  residenceMark,
  writeMark,
} from "../base/marks.ts";
import { type Call, encodeResult } from "../codec/call-codec.ts";
import { classSchema } from "./class-schema.ts";
import { exportedTables } from "./table-export.ts";
import { halfRestored, type ImportStep } from "./table-import.ts";
import { digestOf, readPage, type Row } from "./table-pages.ts";

/** The name by which a plain object sends a `ResidenceChange`. No class can have a method of this name. */
export const residenceMethod = "#residence";

export interface ResidenceChange {
  /**
   * The new residence. If the object has already reached this number, nothing changes, so a late or repeated step is
   * harmless.
   */
  readonly to: number;
  /**
   * A condition under which the change is not made. `used`: the object has never moved, and has data. `busy`: calls are
   * waiting in it, or effects are under way.
   */
  readonly unless?: "used" | "busy" | undefined;
  /** The id of a plain object. The result then says in `hasSource` whether that object's data may have moved here. */
  readonly source?: string;
  /** Whether the result should describe the object's data in `content`. */
  readonly counts?: true;
}

/**
 * Attached to the error of a call that the replicated object has refused, because the plain object may have the data.
 */
export interface Absence {
  /** Whether the replicated object has never moved, and has data of its own. */
  readonly isUsed: boolean;
}

export interface Residence extends Absence {
  readonly residence: number;
  /** Whether the data of the plain object `source` may have moved here (`hasReceived`). */
  readonly hasSource?: boolean;
  /** A summary of the object's data, by which an operator can choose between the two objects (`describeContent`). */
  readonly content?: string;
}

const seedsMark = "seeds ";
const maxDescribed = { tables: 20, rows: 100_000, values: 100 };

/** Returns the encoded result of a call that may not run here; otherwise null. */
export function refusalOf(sql: Sql, { mustHaveMoved }: Call): Uint8Array | null {
  if (mustHaveMoved !== true) return null;
  const { residence, ...absence } = residenceOf(sql);
  if (residence > 0 && residence % 2 === 0) return null;
  return encodeResult({ kind: "threw", error: Object.assign(notHere(), { absence }) }, "");
}

export function residenceOf(sql: Sql): Residence {
  const residence = residenceIn(sql);
  return { residence, isUsed: residence === 0 && isUsed(sql) };
}

/** Throws an error for a step of a copy that belongs to another residence, such as a late page or a restore after a move back. */
export function requireResidence(sql: Sql, step: ImportStep): void {
  if ("position" in step || ("residence" in step ? step.residence === residenceIn(sql) : !isVacant(sql))) return;
  throw "residence" in step ? new Error("This move is over, or the replicated object was created again.") : notHere();
}

export function notHere(): Error {
  return new Error(
    "This object is in its plain class, or is being moved. Call it through replicas(binding).movingFrom(oldBinding).",
  );
}

export function absenceIn(error: unknown): Absence | undefined {
  return error instanceof Error ? (error as { readonly absence?: Absence }).absence : undefined;
}

/**
 * Returns whether the residence has changed.
 *
 * @param parts reaches the tables of schedules and effects
 */
export function changeResidence(sql: Sql, parts: Sql, { to, unless }: ResidenceChange, hasCalls: boolean): boolean {
  const from = residenceIn(sql);
  if (to <= from || (unless === "used" && isUsed(sql))) return false;
  // A closed object would refuse the rest of the restore.
  if (to % 2 === 1 && isHalfRestored(parts)) throw halfRestored();
  if (to % 2 === 1 && from > 0 && !isVacant(sql)) {
    const hasEffects = hasRows(parts, "replicated_effects");
    if (unless === "busy" && (hasCalls || hasEffects)) return false;
    if (hasEffects || hasRows(parts, "replicated_schedules WHERE id > 0")) {
      throw new Error("The object has pending schedules or effects, which a plain object can't run.");
    }
  }
  writeMark(sql, residenceMark, to);
  // `Methods` checks whether the object is closed only if the library's tables for schedules, effects and imports
  // exist. Writing this row creates them on every node.
  parts.exec("INSERT OR IGNORE INTO replicated_imports VALUES (1, 0)");
  // These marks protect a copy by `moveTables` from late pages. From here on the residence does that.
  for (const prefix of ["moved ", "moving "]) deleteMarks(sql, prefix);
  return true;
}

/** Call it when the class has set up a new object. A move may replace the rows of that setup, but not those of a call. */
export function noteSeeds(sql: Sql): void {
  const digests = [...digestsOf(sql)];
  if (digests.length === 0) return;
  deleteMarks(sql, seedsMark);
  writeMark(sql, seedsMark + JSON.stringify(digests), 1);
}

function isUsed(sql: Sql): boolean {
  const seeds = JSON.parse(marksAfter(sql, seedsMark)[0] ?? "[]") as string[];
  for (const digest of digestsOf(sql)) if (digest !== seeds.shift()) return true;
  return seeds.length > 0;
}

function* digestsOf(sql: Sql): Generator<string> {
  for (const table of exportedTables(sql).filter(({ name }) => hasRows(sql, quoted(name)))) {
    let after: Row | null = null;
    do {
      const { page, last } = readPage(sql, table, after, null);
      yield `${table.name} ${digestOf(page)}`;
      after = last;
    } while (after !== null);
  }
}

/** Summarizes either side so that an operator can choose between them. */
export function describeContent(sql: Sql, values: { list(options: { limit: number }): Iterable<unknown> }): string {
  const upTo = (count: number, max: number): string => (count < max ? String(count) : `${max} or more`);
  const tables = classSchema(sql).filter(({ type, name }) => type === "table" && hasRows(sql, quoted(name)));
  const rows = tables.slice(0, maxDescribed.tables).map(({ name }) => {
    const select = `SELECT count(*) AS count FROM (SELECT 1 FROM ${quoted(name)} LIMIT ${maxDescribed.rows})`;
    return `rows of ${name}: ${upTo(Number(sql.exec(select).toArray()[0]?.["count"]), maxDescribed.rows)}`;
  });
  const { length } = Array.from(values.list({ limit: maxDescribed.values }), () => null);
  return [...rows, `values: ${upTo(length, maxDescribed.values)}`].join(", ");
}

export function hasRows(sql: Sql, from: string): boolean {
  return sql.exec(`SELECT 1 FROM ${from} LIMIT 1`).toArray().length > 0;
}
