/**
 * Serves the rows of one moment from one node, for as long as an export takes, while the object goes on writing.
 *
 * A large export takes many requests, and pages that were read at different times would not fit together. The node
 * can't keep a transaction open for so long either. So it opens a "cut": triggers save the old version of each row that
 * is changed before the export has read it (`TableCut`).
 */

import { countingTables, hasTable, readSequences } from "../../support/sql/definitions.ts";
import { sliceBytes } from "../../support/sql/key-ranges.ts";
import { creatingNotes, exportPrefix } from "../../support/sql/reserved-names.ts";
import { TableCut } from "../../support/sql/table-cut.ts";
import { dropAll, quoted, readSchema, readShape, type SchemaEntry } from "../../support/sql/table-shape.ts";
import type { Sql } from "../../support/sql/sql.ts";
import type { CallResult } from "../codec/call-codec.ts";
import { isHalfRestored } from "../base/marks.ts";
import { tableVersionIn } from "../base/replicated-class.ts";
import type { Runner } from "../base/steps.ts";
import { identityIn } from "../calls/ids.ts";
import { exportedTables } from "./table-export.ts";
import { contentOf, halfRestored } from "./table-import.ts";
import { columnsOf, type TransferPage, pageOf, type Row } from "./table-pages.ts";
import { classSchema, exportedSchema } from "./class-schema.ts";

/** The name by which an export calls `ExportCut.answer`. No class can have a method of this name. */
export const cutMethod = "#cut";

/**
 * A request of an export. Each can be repeated. `owner` names the export, and `id` the moment of its cut, which a
 * repeated `open` changes.
 */
export type CutRequest =
  | { readonly kind: "open" | "close"; readonly owner: string; readonly withEffects?: boolean }
  | { readonly kind: "read"; readonly id: string; readonly rest: TransferPage };

export interface CutPages {
  readonly pages: readonly TransferPage[];
  /** A page without rows, whose range is still to be read. */
  readonly rest: TransferPage | null;
}

export interface OpenedCut {
  readonly id: string;
  readonly version: number;
  readonly schema?: readonly SchemaEntry[];
  readonly tables: readonly CutPages[];
}

/** What still fits into an answer. */
interface Budget {
  bytes: number;
  rows: number;
}

type State = { id: string; owner: string; read_ms: number };

const stateTable = `${exportPrefix}state`;
const answerBudget: Readonly<Budget> = { bytes: 2_000_000, rows: 20_000 };
/** A node has one cut at a time. Another export can replace it once its owner has not read for this long. */
export const yieldAfterMs = 30_000;
export const otherExportText = `Another export of this object is under way. Call again when it has ended, or has not been read for ${yieldAfterMs / 1000} s.`;
export const endedEarlyText =
  "The export has ended early: the tables were migrated or replaced, or it was not read for too long. Export again.";
/** A cut that is not read for this long is dropped, so that writes stop saving rows for it. */
const maxPauseMs = 600_000;

/**
 * The cut is not replicated. It outlasts restarts and elections. A migration or a snapshot drops its triggers, and so ends the
 * export. Tables that fit into the first answer need no cut, so the export of a small object stores nothing.
 */
export class ExportCut {
  private readonly sql: Sql;
  private readonly runner: Pick<Runner, "attempt">;
  /** Until then no cut can expire. */
  private nextCheckMs = 0;

  /** @param sql the node's database itself. Writes through this handle do not reach other nodes */
  constructor(sql: Sql, runner: Pick<Runner, "attempt">) {
    this.sql = sql;
    this.runner = runner;
  }

  answer(request: CutRequest, withSchema = false): CallResult {
    this.nextCheckMs = 0;
    try {
      const value = this.runner.attempt(() => {
        if (request.kind === "read") return this.read(request.id, request.rest);
        if (request.kind === "open") return this.open(request.owner, withSchema, request.withEffects);
        if (this.state()?.owner === request.owner) this.drop();
        return null;
      });
      return { kind: "returned", value };
    } catch (error) {
      return { kind: "threw", error };
    }
  }

  /**
   * Drops a cut that has not been read for `maxPauseMs`. Call it before entries are applied. A cut grows only when
   * entries are applied, so no timer is needed.
   */
  dropIfAbandoned(): void {
    if (Date.now() < this.nextCheckMs) return;
    this.nextCheckMs = (this.state()?.read_ms ?? Infinity) + maxPauseMs;
    if (Date.now() >= this.nextCheckMs) this.drop();
  }

  private open(owner: string, withSchema: boolean, withEffects?: boolean): OpenedCut {
    const { sql } = this;
    if (hasTable(sql, "replicated_imports") && isHalfRestored(sql)) throw halfRestored();
    const budget = { ...answerBudget };
    const identity = identityIn(sql);
    const sequences = readSequences(sql, countingTables(readSchema(sql)));
    const tables = exportedTables(sql, withEffects).map((shape): CutPages => {
      const sequence = sequences.get(shape.name);
      const whole = {
        ...pageOf(shape, null, null, []),
        ...columnsOf(sql, shape),
        ...(identity && { identity }),
        ...(withSchema && exportedSchema(sql, shape.name)),
        ...(sequence !== undefined && { sequence }),
      };
      const isEmpty = sql.exec(`SELECT 1 FROM ${quoted(shape.name)} LIMIT 1`).toArray().length === 0;
      return isEmpty ? { pages: [whole], rest: null } : readPages(new TableCut(sql, shape, true), whole, null, budget);
    });
    const id = crypto.randomUUID();
    const unread = tables.flatMap(({ rest }) => rest?.table ?? []);
    if (unread.length > 0) this.store(id, owner, unread);
    return { id, version: tableVersionIn({ sql }), schema: classSchema(sql), tables };
  }

  private store(id: string, owner: string, tables: readonly string[]): void {
    const { sql } = this;
    const other = this.state();
    if (other !== undefined && other.owner !== owner && Date.now() < other.read_ms + yieldAfterMs) {
      throw new Error(otherExportText);
    }
    this.drop();
    // The triggers of the cut read it.
    sql.exec(creatingNotes);
    sql.exec(`CREATE TABLE ${stateTable} (id, owner, read_ms)`);
    sql.exec(`INSERT INTO ${stateTable} VALUES (?, ?, ?)`, id, owner, Date.now());
    for (const table of tables) this.cutOf(table).open();
  }

  private read(id: string, rest: TransferPage): CutPages {
    const cut = this.state()?.id === id && hasTable(this.sql, rest.table) ? this.cutOf(rest.table) : undefined;
    if (cut?.hasTriggers !== true) throw new Error(endedEarlyText);
    this.sql.exec(`UPDATE ${stateTable} SET read_ms = ?`, Date.now());
    const { after } = contentOf(rest);
    // Only this request shows that the caller has the rows before. Its answer may get lost.
    if (after !== null) cut.advance(after);
    cut.save();
    return readPages(cut, rest, after, { ...answerBudget });
  }

  private cutOf(table: string): TableCut {
    return new TableCut(this.sql, readShape(this.sql, table), false, exportPrefix);
  }

  private state(): State | undefined {
    return hasTable(this.sql, stateTable)
      ? this.sql.exec<State>(`SELECT * FROM ${stateTable}`).toArray()[0]
      : undefined;
  }

  private drop(): void {
    dropAll(this.sql, [exportPrefix]);
  }
}

/** @param like describes the columns */
function readPages(cut: TableCut, like: TransferPage, from: Row | null, budget: Budget): CutPages {
  const pages: TransferPage[] = [];
  let after = from;
  while (budget.bytes > 0 && budget.rows > 0) {
    const { rows, bytes, done } = cut.read(sliceBytes);
    budget.bytes -= bytes;
    budget.rows -= rows.length;
    const last = done ? null : (rows.at(-1)?.slice(0, like.key.length) ?? null);
    pages.push({ ...like, ...pageOf(cut.shape, after, last, rows) });
    if (last === null) return { pages, rest: null };
    cut.advance(last);
    after = last;
  }
  return { pages, rest: { ...like, ...pageOf(cut.shape, after, null, []) } };
}
