/**
 * Collects the statements with which every node repeats a command.
 *
 * `RowCapture` adds the rows that the user's class has changed, and the library's own writes enter through `watch`.
 */

import { utf8Bytes } from "../../support/bytes/records.ts";
import type { Value } from "../../support/sql/insert-rows.ts";
import type { Sql, SqlCursor, SqlRow } from "../../support/sql/sql.ts";
import { failureOf } from "../base/replicated-class.ts";
import { clockMarker, readStatements } from "../../support/sql/statement.ts";
import { skipRows } from "../../support/sql/read-cursor.ts";
import { decodeValue } from "../codec/values.ts";
import { type Change, changeOf } from "./change.ts";

export { type Change, changeOf };

/**
 * The most bytes that one method may write. All of them go into the log at once, and are in the memory of each node.
 */
export const maxChangeBytes = 8_000_000;
/**
 * One record can have the writes of several methods. Beyond this size, the present method has certainly exceeded
 * `maxChangeBytes`, and is stopped.
 */
const maxRecordBytes = 2 * maxChangeBytes;

/**
 * The most rows that are recorded by their values. All are in memory at once, each with about 500 bytes beside its
 * values.
 */
export const maxChangedRows = 100_000;
/** The most values in those rows, because each takes up to 100 bytes of memory, however short it is. */
export const maxChangedValues = 500_000;

/** What a statement adds to the log beside its bindings. */
export const bytesPerChange = 12;

const inParts =
  "Divide the work into several calls, or in a wrapped class into parts with `await storage.sync()` between them.";

export class WroteTooMuch extends RangeError {
  constructor(writer = "The code") {
    super(
      `${writer} wrote more than ${maxChangeBytes} bytes, which is all that durable-raft replicates at once. ${inParts}`,
    );
  }
}

export function tooManyRows(): RangeError {
  return new RangeError(
    `The changed rows have more than ${maxChangeBytes} bytes, ${maxChangedValues} values or ${maxChangedRows} changes, and the statements could do something ` +
      `else on another node of durable-raft. ${inParts}`,
  );
}

export class WriteSetRecorder {
  private changes: Change[] | null = null;
  /**
   * For each SQL text, the position of the first change with it. The log has each text once, so only that change pays
   * for it.
   */
  private readonly texts = new Map<string, number>();
  /** About how many bytes the present record has in the log. */
  bytes = 0;
  /** Is called before each change by the library. */
  beforeWrite = (): void => undefined;
  /**
   * The last `RangeError` during a write by the library, such as a stack overflow. It may have been thrown after the
   * change was made but before it was recorded.
   */
  overflow: Error | null = null;

  /** Returns the same database, whose changes are recorded. It is for the library's statements, which do the same on every node. */
  watch(sql: Sql): Sql {
    return {
      exec: <Row extends SqlRow>(statement: string, ...values: Value[]): SqlCursor<Row> => {
        const isChange = this.changes !== null && readStatements(statement)[0]?.kind !== "read";
        if (!isChange) return sql.exec<Row>(statement, ...values);
        if (this.bytes > maxRecordBytes) throw new WroteTooMuch();
        try {
          this.beforeWrite();
          const cursor = sql.exec<Row>(statement, ...values);
          this.add(changeOf(statement, values));
          return cursor;
        } catch (error) {
          if (error instanceof RangeError) this.overflow = error;
          throw error;
        }
      },
    };
  }

  /** Begins a record. Returns the list that receives its changes. */
  begin(): readonly Change[] {
    this.end();
    this.changes = [];
    return this.changes;
  }

  end(): void {
    this.changes = null;
    this.texts.clear();
    this.bytes = 0;
  }

  get isOpen(): boolean {
    return this.changes !== null;
  }

  get length(): number {
    return this.changes?.length ?? 0;
  }

  since(length: number): readonly Change[] {
    return this.changes?.slice(length) ?? [];
  }

  add(change: Change): void {
    const { statement, bindings } = change;
    this.bytes += bindings.length + bytesPerChange;
    if (!this.texts.has(statement)) {
      this.texts.set(statement, this.length);
      this.bytes += utf8Bytes(statement);
    }
    this.changes?.push(change);
  }

  undoTo(length: number): void {
    for (const { statement, bindings } of this.changes?.splice(length) ?? []) {
      this.bytes -= bindings.length + bytesPerChange;
      if ((this.texts.get(statement) ?? -1) < length) continue;
      this.texts.delete(statement);
      this.bytes -= utf8Bytes(statement);
    }
  }
}

/** The size of a record with only these changes. */
export function recordBytesOf(changes: readonly Change[]): number {
  const recorder = new WriteSetRecorder();
  for (const change of changes) recorder.add(change);
  return recorder.bytes;
}

/**
 * Makes the changes again, from the state from which they were recorded. Throws an error if a statement does not end as it did
 * on the leader: then this node, and no other, has failed or differs, and must not go on.
 */
export function repeat(changes: readonly Change[], sql: Sql): void {
  for (const { statement, bindings, failure, isSame } of changes) {
    let cause: unknown = null;
    try {
      // A statement with `RETURNING` ends when its rows are read, and until then no transaction can begin.
      skipRows(sql.exec(statement, ...(decodeValue(bindings) as Value[])));
    } catch (error) {
      cause = error;
    }
    if (cause === null && isSame?.() === false) throw tooManyRows();
    if ((cause === null ? null : failureOf(cause)) === failure) continue;
    if (String(cause).includes(clockMarker)) throw tooManyRows();
    const found = cause instanceof Error ? String(cause) : "success";
    throw new Error(`A statement of the log ended with ${found}, and on the leader with ${failure ?? "success"}.`, {
      cause,
    });
  }
}

/**
 * A statement without effect that follows the changes of a call which has run `CREATE`, `ALTER` or `DROP`. It tells
 * each node to apply the changes before it like a migration.
 */
export const definedMark = "SELECT 'raft_defined' WHERE 0";

export function endsDefinitions({ statement }: Change): boolean {
  return statement === definedMark;
}
