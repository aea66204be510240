/**
 * Ends the cursors of a user's state machine with the call that has opened them.
 *
 * A read in steps may keep a cursor from one step to the next, and the user's own code may keep one outside of any
 * call. Those stay open until something must be dropped.
 */

import { OpenCursors } from "../../support/sql/open-cursors.ts";
import type { ReadCursor } from "../../support/sql/read-cursor.ts";
import type { Sql, SqlCursor, SqlRow } from "../../support/sql/sql.ts";

/** The cursors of one call, or of all steps of one read. */
interface Scope {
  cursors: OpenCursors | null;
}

/** A node does not tell a read that it has given it up. So a waiting scope ends after this many other calls. */
const maxWaitedCalls = 10_000;

export class MachineCursors {
  private readonly storage: Pick<DurableObjectStorage, "sql" | "transactionSync">;
  private readonly sql: Sql;
  private present: Scope | null = null;
  /** The scopes that go on later, each with the value of `calls` at its last use. The oldest comes first. */
  private readonly waiting = new Map<Scope, number>();
  private calls = 0;

  constructor(storage: MachineCursors["storage"]) {
    this.storage = storage;
    this.sql = storage.sql;
  }

  /** Whether the present call has a cursor with unread rows. */
  get areOpen(): boolean {
    return this.present?.cursors?.areOpen === true;
  }

  /** Returns the cursor that the state machine gets. */
  keep<Row extends SqlRow>(cursor: SqlCursor<Row>): ReadCursor<Row> {
    const scope = this.present ?? { cursors: null };
    if (this.present === null) this.waiting.set(scope, this.calls);
    scope.cursors ??= new OpenCursors(this.sql, this);
    const kept = scope.cursors.keep(cursor as SqlStorageCursor<Row>, false, true) as ReadCursor<Row>;
    if (this.present === null) this.endOld();
    return kept;
  }

  /** Runs a call of the state machine. One within another call shares the cursors of that. */
  during<Result>(work: () => Result): Result {
    if (this.present !== null) return work();
    this.present = { cursors: null };
    try {
      return work();
    } finally {
      const scope = this.present;
      this.present = null;
      end(scope);
      this.endOld();
    }
  }

  /** Returns the `next` of the steps that `begin` returns. Their cursors end with the last step. */
  inSteps<Step extends { readonly done?: boolean | undefined }>(begin: () => () => Step): () => Step {
    // `apply` may pass a cursor to the steps of its result.
    this.present?.cursors?.readLasting();
    const scope: Scope = { cursors: null };
    const run = <Result>(work: () => Result, isLast: (result: Result) => boolean): Result => {
      const outer = this.present;
      this.present = scope;
      this.waiting.delete(scope);
      let goesOn = false;
      try {
        const result = work();
        goesOn = !isLast(result);
        return result;
      } finally {
        this.present = outer;
        if (goesOn && scope.cursors?.areOpen === true) this.waiting.set(scope, this.calls);
        else end(scope);
      }
    };
    const next = run(begin, () => false);
    return () => run(next, ({ done }) => done === true);
  }

  /** Ends the cursors of the present call, which may go on with another command. */
  finish(): void {
    if (this.present !== null) end(this.present);
  }

  /** Ends all statements, as SQLite requires before it drops a table or an index. Their cursors read ahead, within limits. */
  release(): void {
    for (const scope of [...this.waiting.keys(), ...(this.present === null ? [] : [this.present])]) pause(scope);
    this.waiting.clear();
  }

  /** For `OpenCursors`. */
  undone(work: () => unknown): void {
    const undo = new Error("undo");
    try {
      this.storage.transactionSync(() => {
        work();
        throw undo;
      });
    } catch (error) {
      if (error !== undo) throw error;
    }
  }

  private endOld(): void {
    this.calls += 1;
    if (this.waiting.size === 0) return;
    for (const [scope, usedAt] of this.waiting) {
      if (scope.cursors?.areOpen === true && this.calls - usedAt < maxWaitedCalls) break;
      this.waiting.delete(scope);
      pause(scope);
    }
  }
}

function pause(scope: Scope): void {
  scope.cursors?.readLasting();
  end(scope);
}

function end(scope: Scope): void {
  const { cursors } = scope;
  scope.cursors = null;
  if (cursors?.areOpen === true) cursors.close();
}
