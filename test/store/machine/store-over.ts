/** A store over any database, driven as a node would, including restarts. */

import { expiryRules } from "../../../src/store/model/rules.ts";
import { decodeAnswer, encodeQuery } from "../../../src/store/model/query-codec.ts";
import { encodeCommand } from "../../../src/store/model/command-codec.ts";
import type { Command, CommandBody, CommandResult, Idempotency } from "../../../src/store/model/model.ts";
import type { Query, QueryAnswer } from "../../../src/store/model/query-model.ts";
import { decodeResult } from "../../../src/store/model/result-codec.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import type { CommittedCommand, FinishLater } from "../../../src/node/state-machine.ts";
import { type LeaseRow, leasesIn } from "../../../src/store/machine/lease/lease-runs.ts";
import { KeyValueMachine, type StoreOptions } from "../../../src/store/machine/machine.ts";
import { toHex } from "../../node/hex.ts";
import { content } from "../../harness/store-content.ts";

export interface Timed {
  readonly command: Command;
  readonly timeMs: number;
}

/** The database of a store. */
export interface Database {
  readonly sql: Sql;
  /** Undoes everything if `body` throws. */
  transaction<Result>(body: () => Result): Result;
}

export class StoreOver {
  readonly database: Database;
  machine: KeyValueMachine;
  /** The rules of the next commands. By default the newest that this release writes, and undefined for the newest of all. */
  rules: number | undefined = expiryRules;
  /** Takes long results, which `apply` then leaves out. */
  finishLater: FinishLater | undefined = undefined;
  private readonly options: StoreOptions;
  private index = 0;
  private timeMs = 1_000_000;

  constructor(database: Database, options: StoreOptions) {
    this.database = database;
    this.options = { drawsLeaseIds: false, ...options };
    this.machine = new KeyValueMachine(database.sql, this.options);
  }

  /** Creates a new state machine over the tables. */
  restart(): void {
    this.machine = new KeyValueMachine(this.database.sql, this.options);
  }

  /** Applies commands in one transaction, as a turn does, and notifies subscribers. */
  apply(commands: readonly Timed[]): CommandResult[] {
    const batch = commands.map(({ command, timeMs }) => {
      this.index += 1;
      this.timeMs = Math.max(this.timeMs, timeMs);
      const rules = this.rules === undefined ? {} : { rules: this.rules };
      return { index: this.index, term: 1, timeMs, command: encodeCommand(command), ...rules };
    });
    const predicted = this.predictResults(batch);
    const results = this.database.transaction(() => this.machine.apply(batch, this.finishLater));
    for (const [position, result] of predicted.entries()) {
      if (toHex(result) !== toHex(results[position]!)) throw new Error("not what was predicted");
    }
    this.machine.publish();
    return results.map((result) => decodeResult(result)!);
  }

  /** The predicted results of the first commands. Also checks that the predictions write nothing. */
  private predictResults(commands: readonly CommittedCommand[]): Uint8Array[] {
    const changes = (): number =>
      this.database.sql.exec<{ count: number }>("SELECT total_changes() AS count").toArray()[0]!.count;
    const before = changes();
    const predicted: Uint8Array[] = [];
    for (const [position, command] of commands.entries()) {
      const earlier = commands.slice(0, position);
      const result = position > 0 ? this.machine.predictAfter(earlier, command) : this.machine.predictResult(command);
      if (result === null) break;
      predicted.push(result);
    }
    if (changes() !== before) throw new Error("predictResult has written to the tables");
    return predicted;
  }

  /** Applies one command, `afterMs` after the previous one. */
  run(body: CommandBody, afterMs = 0, idempotency: Idempotency | null = null): CommandResult {
    return this.apply([{ command: { body, idempotency }, timeMs: this.timeMs + afterMs }])[0]!;
  }

  /** Sets the length of the log, whose earlier entries came in a snapshot. */
  skipTo(index: number): void {
    this.index = index;
  }

  query(query: Query): QueryAnswer {
    return decodeAnswer(this.machine.query(encodeQuery(query)))!;
  }

  get nowMs(): number {
    return this.timeMs;
  }

  /** The content of all tables, one line a row. */
  content(): string[] {
    return this.machine.tables.flatMap((table) =>
      this.database.sql
        .exec(`SELECT * FROM ${table} ORDER BY 1, 2`)
        .toArray()
        .map((row) => `${table} ${lineOf(row)}`),
    );
  }

  /** What is equal on all nodes. */
  state(): string[] {
    return [...content(this.database.sql)];
  }

  /** The ids of the leases in `kv_leases`, whether they share a row or not. */
  storedLeases(): string[] {
    const rows = this.database.sql.exec<LeaseRow>("SELECT * FROM kv_leases").toArray();
    return rows.flatMap(leasesIn).map(({ id }) => id);
  }

  rows(table: string): number {
    return this.database.sql.exec<{ rows: number }>(`SELECT count(*) AS rows FROM ${table}`).toArray()[0]!.rows;
  }
}

function lineOf(row: unknown): string {
  return JSON.stringify(row, (_, value: unknown) =>
    value instanceof ArrayBuffer ? toHex(new Uint8Array(value)) : value,
  );
}
