/**
 * The SQL that a user's state machine gets.
 *
 * Only a node that sends a snapshot has the triggers of a cut, and all nodes must get the same results. But the
 * triggers can make a statement fail, and so can a disk. So this class restarts the node after an error that other
 * nodes may not get.
 */

import { keptResultsTable } from "../../support/sql/own-names.ts";
import { type Token, tokensOf } from "../../support/sql/tokens.ts";
import type { Sql, SqlCursor, SqlRow, SqlValue } from "../../support/sql/sql.ts";
import { diskError, messageOf } from "../../node/base/refusals.ts";

export type Bindings = readonly (SqlValue | Uint8Array)[];

/** The database of a state machine, with its cut. */
export interface MachineTables {
  readonly sql: Sql;
  /** Whether the triggers of a cut exist. */
  readonly isCutOpen: boolean;
  /** Runs a statement that writes while a cut is open. Its `rowsWritten` leaves out the rows that the cut saves. */
  writeBesideCut<Row extends SqlRow>(text: string, tokens: readonly Token[], values: Bindings): SqlCursor<Row>;
  /** Call it before each statement that may create, alter or drop something. */
  defining(text: string): void;
  /** Call it after statements of the state machine were rolled back, if the node goes on. */
  undone(): void;
}

const definition = /\b(?:create|alter|drop)\b/i;
/**
 * A statement without one of these words does not run the triggers of a cut. `replace` is left out, because it is also
 * a function, and the statement of that name has `into`.
 */
export const writingWords: ReadonlySet<string> = new Set(["into", "update", "delete", "drop", "alter"]);
/**
 * The errors that every node gets alike: the triggers of a cut can't cause them, and do not change which rows remain
 * after them.
 */
const commonError = /constraint failed|SQLITE_CONSTRAINT|SQLITE_CORRUPT_VTAB|syntax error|no such |already exists/;

/** The library has refused what a state machine did. Its command fails even if it catches this error. */
export class RefusedUse extends Error {}

export class MachineSql {
  /** By the state machine, without the results that `exactlyOnce` keeps. */
  rowsWritten = 0;
  private readonly tables: MachineTables;
  private readonly abort: (reason: string) => void;

  constructor(tables: MachineTables, abort: (reason: string) => void) {
    this.tables = tables;
    this.abort = abort;
  }

  /** What `createStateMachine` receives. */
  readonly sql: Sql = { exec: (statement, ...bindings) => this.exec(statement, bindings) };

  /**
   * An error of the disk or of a cut happens only on this node, and the state machine could catch it and continue with
   * another result. So such an error ends the instance, and the next one applies the command as all other nodes do.
   */
  private exec<Row extends SqlRow>(statement: string, bindings: Bindings): SqlCursor<Row> {
    const { tables } = this;
    if (definition.test(statement)) this.defining(statement);
    const tokens = tables.isCutOpen ? tokensOf(statement) : [];
    const meetsCut = tokens.some(({ key }) => writingWords.has(key));
    try {
      const cursor = meetsCut
        ? tables.writeBesideCut<Row>(statement, tokens, bindings)
        : tables.sql.exec<Row>(statement, ...bindings);
      if (!statement.includes(keptResultsTable)) this.rowsWritten += cursor.rowsWritten;
      return cursor;
    } catch (error) {
      const reason = messageOf(error);
      if (meetsCut ? !commonError.test(reason) : diskError.test(reason)) this.abort(`a statement failed: ${reason}`);
      throw error;
    }
  }

  private defining(statement: string): void {
    try {
      this.tables.defining(statement);
    } catch (error) {
      throw new RefusedUse(messageOf(error), { cause: error });
    }
  }
}
