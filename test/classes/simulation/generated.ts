/** A replicated class that runs random programs, and a model of it without any nodes. */

import type { EffectResult, FetchAnswer } from "../../../src/classes/effects/effect.ts";
import { Replicated } from "../../../src/classes/replicated.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import { NodeSql } from "../../harness/node-sql.ts";
import { ordinarySchema } from "../ordinary-sql.ts";
import { type Program, type Table, tables } from "./program.ts";

/** A program that ran, in the order of all. */
export interface Ran extends Record<string, string | number | null> {
  readonly position: number;
  readonly name: string;
  /** What began it. */
  readonly cause: Cause;
  readonly time_ms: number;
  /** For a scheduled one: when it was due. */
  readonly due_ms: number;
}

export type Cause = "call" | "schedule" | "answer" | "tell";

export const serviceUrl = "https://service.example.com/";

export class Generated extends Replicated {
  static override readonly reads = ["positionNow", "audit"];

  /** Each node has counted otherwise. */
  private draws = 0;
  /** The constructor loads these, and only this instance's own writes change them. */
  protected loaded = this.load();
  /** Filled by the first use of each key. */
  readonly #cache = new Map<string, number>();

  protected override onCreate(): void {
    for (const statement of ordinarySchema) this.sql.exec(statement);
    for (const table of tables) {
      this.sql.exec(`CREATE TABLE ${table} (key INTEGER PRIMARY KEY, value INTEGER NOT NULL)`);
    }
    this.sql.exec("CREATE TABLE drawn (id TEXT PRIMARY KEY, number REAL NOT NULL, time_ms INTEGER NOT NULL)");
    this.sql.exec(`CREATE TABLE ran (position INTEGER PRIMARY KEY, name TEXT NOT NULL, cause TEXT NOT NULL,
      time_ms INTEGER NOT NULL, due_ms INTEGER NOT NULL)`);
    this.sql.exec("CREATE TABLE filled (id INTEGER PRIMARY KEY, bytes BLOB NOT NULL)");
    this.sql.exec("CREATE TABLE asked (id TEXT PRIMARY KEY, program TEXT NOT NULL)");
  }

  /** Returns its position among all that ran, and what it has read. */
  run(program: Program, cause: Cause = "call", dueMs = 0): readonly number[] {
    const { sql } = this;
    sql.exec(
      "INSERT INTO ran (name, cause, time_ms, due_ms) VALUES (?, ?, ?, ?)",
      program.name,
      cause,
      Date.now(),
      dueMs,
    );
    this.send("ran", program.name);
    this.loaded.position += 1;
    const result = [this.loaded.position];
    for (const step of program.steps) {
      switch (step.do) {
        case "put":
          sql.exec(`INSERT OR REPLACE INTO ${step.table} VALUES (?, ?)`, step.key, step.value);
          break;
        case "add":
          sql.exec(
            `REPLACE INTO ${step.table} VALUES (?, ?)`,
            step.key,
            Math.max(0, this.cached(step.table, step.key)) + step.value,
          );
          break;
        case "delete":
          sql.exec(`DELETE FROM ${step.table} WHERE key = ?`, step.key);
          break;
        case "read":
          result.push(this.cached(step.table, step.key));
          break;
        case "sql":
          result.push(...failuresOf(sql, step.statements));
          break;
        case "draw":
          this.draws += 1;
          this.draw("?, ?", this.draws + Math.random(), Date.now());
          this.draw("last_insert_rowid(), total_changes()");
          this.draw("random() / 1e9, unixepoch('subsec') * 1000.0 + 0.5");
          break;
        case "clash": {
          const { table, key, value } = step;
          const insert = `INSERT OR FAIL INTO ${table} VALUES (?1, ?2), (?1, ?2)`;
          expectError("UNIQUE", () => sql.exec(insert, key, value));
          break;
        }
        case "undo":
          expectError("undo", () =>
            this.ctx.storage.transactionSync(() => {
              sql.exec(`INSERT OR REPLACE INTO ${step.table} VALUES (?, ?)`, step.key, step.value);
              throw new Error("undo");
            }),
          );
          break;
        case "fill":
          for (let id = 1; id <= 2; id += 1) {
            sql.exec("INSERT OR REPLACE INTO filled VALUES (?, ?)", id, new Uint8Array(1_000_000).fill(result.length));
          }
          break;
        case "throw":
          throw new Error(`${program.name} throws`);
        case "schedule":
          this.schedule(step.inMs, "run", step.program, "schedule", Date.now() + step.inMs);
          break;
        case "ask":
          this.keep(this.after({ fetch: serviceUrl + step.program.name, then: "answered" }), step.program);
          break;
        case "tell":
          this.after({
            object: "GENERATED",
            name: step.object,
            call: "run",
            args: [step.program, "tell"],
            then: "told",
          });
          break;
      }
      if ("table" in step && step.do !== "read") this.#cache.delete(`${step.table} ${step.key}`);
    }
    return result;
  }

  /** Fills the cache. Returns the names of all that differs between the fields and the rows. */
  audit(): readonly string[] {
    const keys = tables.flatMap((table) => [0, 1, 2, 3].map((key) => [table, key] as const));
    const wrong = keys.filter((key) => this.cached(...key) !== this.lookUp(...key)).map(String);
    return JSON.stringify(this.loaded) === JSON.stringify(this.load()) ? wrong : [...wrong, "loaded"];
  }

  protected load(): { position: number; columns: number } {
    const columns = this.sql.exec("SELECT 1 FROM pragma_table_info('drawn')").toArray().length;
    return { position: columns === 0 ? 0 : this.positionNow(), columns };
  }

  positionNow(): number {
    const last = "SELECT ifnull(max(position), 0) AS position FROM ran";
    return this.sql.exec<{ position: number }>(last).toArray()[0]?.position ?? 0;
  }

  protected answered(result: EffectResult<FetchAnswer>): void {
    const [row] = this.sql.exec<{ program: string }>("SELECT program FROM asked WHERE id = ?", result.id).toArray();
    const program = JSON.parse(row?.program ?? "null") as Program;
    if (!result.ok || result.value.body !== program.name) throw new Error(`no answer: ${JSON.stringify(result)}`);
    this.run(program, "answer");
  }

  protected told(result: EffectResult<readonly number[]>): void {
    if (!result.ok) throw result.error;
    this.run({ name: `told ${result.id}`, steps: [] }, "answer");
  }

  protected draw(values: string, ...bindings: readonly number[]): void {
    this.sql.exec(`INSERT INTO drawn (id, number, time_ms) VALUES (?, ${values})`, crypto.randomUUID(), ...bindings);
  }

  private keep(id: string, program: Program): void {
    this.sql.exec("INSERT INTO asked VALUES (?, ?)", id, JSON.stringify(program));
  }

  private cached(table: Table, key: number): number {
    const value = this.#cache.get(`${table} ${key}`) ?? this.lookUp(table, key);
    this.#cache.set(`${table} ${key}`, value);
    return value;
  }

  private lookUp(table: Table, key: number): number {
    const row = this.sql.exec<{ value: number }>(`SELECT value FROM ${table} WHERE key = ?`, key).toArray()[0];
    return row?.value ?? -1;
  }
}

/** The class of the next deploy. */
export class Renewed extends Generated {
  static override readonly version = 2;

  constructor(ctx: DurableObjectState, env: unknown) {
    super(ctx, env);
    this.loaded = { position: -1, columns: -1 };
    void ctx.blockConcurrencyWhile(async () => void (this.loaded = await Promise.resolve(this.load())));
  }

  protected override onMigrate(): void {
    this.sql.exec("ALTER TABLE drawn ADD COLUMN version INTEGER");
    this.sql.exec("UPDATE drawn SET version = 1");
  }

  protected override draw(values: string, ...bindings: readonly number[]): void {
    super.draw(values, ...bindings);
    if (this.tableVersion === 2) this.sql.exec("UPDATE drawn SET version = 2 WHERE version IS NULL");
  }
}

function failuresOf(sql: Sql, statements: readonly string[]): readonly number[] {
  return statements.map((statement) => {
    try {
      sql.exec(statement);
      return 0;
    } catch {
      return 1;
    }
  });
}

function expectError(text: string, work: () => unknown): void {
  try {
    work();
  } catch (error) {
    if (String(error).includes(text)) return;
    throw error;
  }
  throw new Error(`no error: ${text}`);
}

/** One object in one thread. */
export class Model {
  readonly tables = { red: new Map<number, number>(), green: new Map<number, number>() };
  /** One plain SQLite. */
  readonly sql = new NodeSql();
  private position = 0;

  constructor() {
    for (const statement of ordinarySchema) this.sql.exec(statement);
  }

  /** Returns what `Generated` returns. */
  run({ steps }: Program): readonly number[] {
    this.position += 1;
    const result = [this.position];
    for (const step of steps) {
      if (step.do === "sql") result.push(...failuresOf(this.sql, step.statements));
      if (!("table" in step) || step.do === "undo") continue;
      const table = this.tables[step.table];
      const before = table.get(step.key);
      if (step.do === "put") table.set(step.key, step.value);
      else if (step.do === "add") table.set(step.key, (before ?? 0) + step.value);
      else if (step.do === "clash") table.set(step.key, before ?? step.value);
      else if (step.do === "delete") table.delete(step.key);
      else result.push(before ?? -1);
    }
    return result;
  }
}
