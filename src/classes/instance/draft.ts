/**
 * The storage of the constructor's first run, which the platform starts outside of any call.
 *
 * That object only serves as the Raft node, and methods run on later instances. Its writes must not be stored, because
 * they would reach one node only. But we can't refuse them either, because the node does not start if the constructor
 * throws. So `Access` gives it this draft. A query sees the node's rows together with the constructor's earlier writes,
 * in a transaction that is undone.
 */

import type { Value } from "../../support/sql/insert-rows.ts";
import type { SqlCursor, SqlRow } from "../../support/sql/sql.ts";
import { lacksDefinition } from "../earlier-releases/missed-definitions.ts";
import { withinFence } from "../tables/fence.ts";
import { ReadCursor, skipRows } from "../../support/sql/read-cursor.ts";
import type { Statement } from "../../support/sql/statement.ts";
import { StoredValues } from "../tables/stored-values.ts";
import type { StorageScope } from "./class-storage.ts";
import { noRows, statementwise } from "./constructor-sql.ts";

/** A constructor can load more rows than a statement that writes may return. */
const maxLoadedBytes = 128 * 1024 * 1024;
const beforeHooks =
  "A constructor runs before onCreate() and onMigrate(). Load their tables in ctx.blockConcurrencyWhile().";
/** Matches the pragmas that change the connection, which no rollback undoes. */
const changesConnection = /\boptimize\b|(?:foreign_keys|legacy_alter_table)\W*[=(]/i;

class Undo extends Error {}

export class Draft implements StorageScope {
  readonly definitions: Statement[] = [];
  readonly sql = statementwise((statement, values) => {
    if (statement.kind === "define") this.definitions.push(statement);
    return this.run(withinFence(statement), values);
  });
  readonly parts = {
    values: new StoredValues(statementwise((statement, values) => this.run(statement, values))),
    schedules: {
      alarmMs: null,
      unhandledAlarmMs: null,
      setAlarm: (): void => undefined,
      deleteAlarm: (): void => undefined,
    },
  };
  readonly clock = { clusterMs: 0, timeMs: 0 };
  readonly mayWrite = (): boolean => true;
  readonly attempt = <Result>(work: () => Result): Result => work();
  readonly begin = () => (): void => undefined;
  readonly deleteAll = (): void => undefined;
  readonly promised: () => void;
  private readonly storage: DurableObjectStorage;
  private writes: (() => SqlStorageCursor<SqlRow>)[] = [];

  constructor(storage: DurableObjectStorage, promised: () => void) {
    this.storage = storage;
    this.promised = promised;
  }

  /**
   * No transaction can stay open until the constructor returns. So writes are only remembered. Before each statement
   * that has a result they all run again, in a transaction that is then undone.
   */
  private run({ kind, text, tokens }: Statement, values: readonly Value[]): SqlCursor<SqlRow> {
    const exec = (): SqlStorageCursor<SqlRow> => this.storage.sql.exec(text, ...values);
    const isQuery = kind === "read" || (kind === "pragma" && !changesConnection.test(text));
    const hasResult = isQuery || tokens.some(({ key }) => key === "returning");
    const cursor = hasResult ? this.afterWrites(exec) : new ReadCursor(this.storage.sql.exec<SqlRow>(noRows));
    if (kind === "write" || kind === "define") this.writes.push(exec);
    return cursor;
  }

  private afterWrites(exec: () => SqlStorageCursor<SqlRow>): SqlCursor<SqlRow> {
    const cursors: SqlCursor<SqlRow>[] = [];
    try {
      this.storage.transactionSync(() => {
        this.writes = this.writes.filter(succeeds);
        cursors.push(new ReadCursor(exec(), { bytes: -maxLoadedBytes }));
        throw new Undo();
      });
    } catch (error) {
      if (lacksDefinition(error)) throw new Error(`${(error as Error).message}. ${beforeHooks}`, { cause: error });
      if (!(error instanceof Undo)) throw error;
    }
    return cursors[0] as SqlCursor<SqlRow>;
  }
}

/**
 * Returns whether the write succeeds. Its error is ignored here, because the constructor gets it when it runs within a
 * call.
 */
function succeeds(write: () => Iterable<unknown>): boolean {
  try {
    skipRows(write());
    return true;
  } catch {
    return false;
  }
}
