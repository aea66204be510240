/**
 * Counts rows as the platform bills them, by repeating the statements of a `NodeSql` in workerd.
 *
 * Node.js reports neither the rows that a statement passes nor the rows of indexes. So the meter copies a database, and notes what is
 * done to it from then on. workerd repeats that on the copy, and reads each cursor to its end. It runs as a child process that this
 * process waits for, so virtual time stands still meanwhile.
 */

import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { encodeBase64 } from "../../src/support/bytes/base64.ts";
import type { SqlValue } from "../../src/support/sql/sql.ts";
import { NodeSql, type SqlObserver } from "./node-sql.ts";

export interface Rows {
  read: number;
  written: number;
}

/** The sum of some statements. It is complete once their meter has settled. */
export class RowCount implements Rows {
  read = 0;
  written = 0;
  readonly byStatement = new Map<string, Rows>();

  add(text: string, { read, written }: Rows): void {
    const ofText = this.byStatement.get(text) ?? { read: 0, written: 0 };
    this.byStatement.set(text, ofText);
    for (const sum of [this, ofText]) {
      sum.read += read;
      sum.written += written;
    }
  }
}

interface Statement {
  readonly text: string;
  readonly returned: number;
  /** Null if the statement only keeps the copy up to date. */
  count: RowCount | null;
}

/** A copy of a database, and what has been done to it since. */
interface Tape {
  readonly image: Uint8Array;
  /** In JSON: the statements with their values, and the marks of transactions. */
  readonly steps: string[];
  readonly statements: Statement[];
}

/** Beyond these, a meter settles early to free its memory. The size of a copy can't count, because the next one would be as large. */
const [maxStepBytes, maxTapes] = [64e6, 300];

export class RowMeter implements SqlObserver {
  private readonly open = new Map<NodeSql, Tape>();
  private readonly ended: Tape[] = [];
  private last: Statement | undefined;
  private stepBytes = 0;

  /** Call it outside a transaction. */
  watch(sql: NodeSql): void {
    sql.observer = this;
  }

  /** Adds the rows of the statement that has just run to a count, when the meter settles. */
  charge(count: RowCount): void {
    if (this.last === undefined) throw new Error("no statement has run in a watched database");
    this.last.count = count;
  }

  /** Completes all counts, except for the statements of a database that is in a transaction. */
  settle(): void {
    for (const sql of this.open.keys()) if (!sql.isInTransaction) this.replaced(sql);
    const tapes = this.ended.splice(0).filter(({ statements }) => statements.some(({ count }) => count !== null));
    this.stepBytes = 0;
    if (tapes.length === 0) return;
    for (const [at, results] of repeatInWorkerd(tapes).entries()) {
      for (const [position, { text, returned, count }] of tapes[at]!.statements.entries()) {
        const [read, written, repeated] = results[position]!;
        // workerd keeps tables of its own.
        if (repeated !== returned && !/sqlite_(?:schema|master)|table_list/.test(text)) {
          throw new Error(`workerd returns ${repeated} rows instead of ${returned} for: ${text}`);
        }
        count?.add(text, { read, written });
      }
    }
  }

  before(sql: NodeSql): void {
    if (this.stepBytes > maxStepBytes || this.open.size + this.ended.length > maxTapes) this.settle();
    if (!this.open.has(sql)) this.open.set(sql, { image: sql.serialize(), steps: [], statements: [] });
  }

  ran(sql: NodeSql, text: string, values: readonly (SqlValue | Uint8Array)[], returned: number): void {
    const [tape, step] = [this.open.get(sql)!, JSON.stringify([text, ...values.map(jsonOf)])];
    this.stepBytes += step.length;
    this.last = { text, returned, count: null };
    tape.steps.push(step);
    tape.statements.push(this.last);
  }

  marked(sql: NodeSql, mark: "begin" | "commit" | "undo"): void {
    this.open.get(sql)?.steps.push(`"${mark}"`);
  }

  replaced(sql: NodeSql): void {
    const tape = this.open.get(sql);
    if (tape !== undefined) this.ended.push(tape);
    this.open.delete(sql);
  }
}

/** Returns the rows that some work reads and writes in a database. */
export function countRows(sql: NodeSql, work: () => unknown): RowCount {
  const count = new RowCount();
  const meter = new (class extends RowMeter {
    override ran(...statement: Parameters<RowMeter["ran"]>): void {
      super.ran(...statement);
      this.charge(count);
    }
  })();
  meter.watch(sql);
  try {
    work();
  } finally {
    sql.observer = null;
  }
  meter.settle();
  return count;
}

function jsonOf(value: SqlValue | Uint8Array): unknown {
  if (value === null || typeof value !== "object") return value;
  return { base64: encodeBase64(value instanceof Uint8Array ? value : new Uint8Array(value)) };
}

/** Each tape gets an object, whose database is the file with the name of its id. */
const worker = `
export class Copy {
  constructor({ storage }) {
    this.storage = storage;
  }

  async fetch(request) {
    const [steps, results, undo] = [(await request.json()).values(), [], new Error("undo")];
    const valueOf = (value) => (value?.base64 === undefined ? value : Uint8Array.fromBase64(value.base64));
    const run = ([text, ...values]) => {
      try {
        const cursor = this.storage.sql.exec(text, ...values.map(valueOf));
        const { length } = [...cursor.raw()];
        results.push([cursor.rowsRead, cursor.rowsWritten, length]);
      } catch (error) {
        throw new Error(error.message + " in: " + text);
      }
    };
    const runToEndOfTransaction = () => {
      for (const step of steps) {
        if (step === "commit") return;
        if (step === "undo") throw undo;
        try {
          if (step === "begin") this.storage.transactionSync(runToEndOfTransaction);
          else run(step);
        } catch (error) {
          if (error !== undo) throw error;
        }
      }
    };
    runToEndOfTransaction();
    return Response.json(results);
  }
}

export default {
  async test(_, { COPIES, FILES, COUNT }) {
    const read = async (name) => (await FILES.fetch("http://files/" + name)).arrayBuffer();
    const write = (name, body) => FILES.fetch("http://files/" + name, { method: "PUT", body });
    const results = [];
    for (let at = 0; at < COUNT; at += 1) {
      const id = COPIES.newUniqueId();
      await write("copies/" + id + ".sqlite", await read(at + ".image"));
      const response = await COPIES.get(id).fetch("http://copy/", { method: "POST", body: await read(at + ".json") });
      results.push(await response.json());
    }
    await write("results.json", JSON.stringify(results));
  },
};`;

const configOf = (count: number): string => `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (services = [
  (name = "files", disk = (path = ".", writable = true)),
  (name = "meter", worker = (
    modules = [(name = "worker.js", esModule = embed "worker.js")],
    compatibilityDate = "2026-10-01",
    durableObjectNamespaces = [(className = "Copy", uniqueKey = "copies", enableSql = true)],
    durableObjectStorage = (localDisk = "files"),
    bindings = [
      (name = "COPIES", durableObjectNamespace = "Copy"),
      (name = "FILES", service = "files"),
      (name = "COUNT", json = "${count}")]))]);`;

type Result = readonly [read: number, written: number, returned: number];

/** Returns the results of the statements of each tape. */
function repeatInWorkerd(tapes: readonly Tape[]): Result[][] {
  const folder = mkdtempSync(join(tmpdir(), "durable-raft-rows-"));
  try {
    mkdirSync(join(folder, "copies"));
    writeFileSync(join(folder, "worker.js"), worker);
    writeFileSync(join(folder, "config.capnp"), configOf(tapes.length));
    for (const [at, { image, steps }] of tapes.entries()) {
      writeFileSync(join(folder, `${at}.image`), withOrdinaryValues(image));
      writeFileSync(join(folder, `${at}.json`), `[${steps.join()}]`.replaceAll(simulatedValues, ordinaryValues));
    }
    const { default: program } = createRequire(import.meta.url)("workerd") as { default: string };
    const { status, stderr, error } = spawnSync(program, ["test", "config.capnp"], { cwd: folder, encoding: "utf8" });
    if (status !== 0) throw new Error(`workerd could not repeat the statements: ${error?.message ?? stderr}`);
    return JSON.parse(readFileSync(join(folder, "results.json"), "utf8")) as Result[][];
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** A simulated plain object keeps its values in a table of the platform's name. workerd reserves that name, so the copy has another. */
const [simulatedValues, ordinaryValues] = ["_cf_KV", "simulated_values"];

function withOrdinaryValues(image: Uint8Array): Uint8Array {
  const sql = new NodeSql();
  sql.deserialize(image);
  const hasValues = sql.exec("SELECT 1 FROM sqlite_schema WHERE name = ?", simulatedValues).toArray().length > 0;
  if (hasValues) sql.exec(`ALTER TABLE ${simulatedValues} RENAME TO ${ordinaryValues}`);
  const renamed = hasValues ? sql.serialize() : image;
  sql.close();
  return renamed;
}
