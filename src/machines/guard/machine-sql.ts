/**
 * The SQL that a user's state machine gets.
 *
 * Only a node that sends a snapshot has the triggers of a cut, and all nodes must get the same results. So a write that
 * may have failed because of them is repeated without them. An error of the disk restarts the node.
 */

import { keptResultsTable } from "../../support/sql/reserved-names.ts";
import { readStatements } from "../../support/sql/statement.ts";
import { type Token, tokensOf } from "../../support/sql/tokens.ts";
import type { Sql, SqlCursor, SqlRow, SqlValue } from "../../support/sql/sql.ts";
import { isAccountLimit, platformRefusalOf } from "../../node/protocol/platform-refusals.ts";
import { diskError, messageOf } from "../../node/base/refusals.ts";

export type Bindings = readonly (SqlValue | Uint8Array)[];

/** The database of a state machine, with its cut. */
export interface MachineTables {
  readonly sql: Sql;
  /** Whether the triggers of a cut exist. */
  readonly isCutOpen: boolean;
  /** Runs a statement that writes while a cut is open. Its `rowsWritten` leaves out the rows that the cut saves. */
  writeBesideCut<Row extends SqlRow>(text: string, tokens: readonly Token[], values: Bindings): SqlCursor<Row>;
  /** Called when such a statement has failed. Returns true if it has given up the cut, and the statement must be repeated. */
  failedBesideCut(text: string, values: Bindings, reason: string): boolean;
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
/** The triggers of a cut can't cause such an error, and do not change which rows remain after it. */
const constraintError = /\bSQLITE_CONSTRAINT(?!.*\bSQLITE_)/s;

/** Whether an error of a statement is one that other nodes do not get. The codes mark errors that can quote a user's text. */
export function isNodeError(error: unknown): boolean {
  const reason = messageOf(error);
  if (diskError.test(reason)) return true;
  return isAccountLimit(platformRefusalOf(reason)) && !/\bSQLITE_(?:CONSTRAINT|ERROR)/.test(reason);
}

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
      if (this.mustRepeat(meetsCut, statement, bindings, messageOf(error))) return this.exec(statement, bindings);
      throw error;
    }
  }

  /**
   * The state machine could catch an error of this node, and continue with another result. So one that a repetition can't
   * avoid ends the instance, and the next one applies the command as all other nodes do.
   */
  private mustRepeat(meetsCut: boolean, statement: string, bindings: Bindings, reason: string): boolean {
    if (!diskError.test(reason)) {
      if (!meetsCut || constraintError.test(reason)) return false;
      try {
        if (readStatements(statement).length === 1) return this.tables.failedBesideCut(statement, bindings, reason);
      } catch {
        // The error has ended the transaction.
      }
    }
    this.abort(`a statement failed: ${reason}`);
    return false;
  }

  private defining(statement: string): void {
    try {
      this.tables.defining(statement);
    } catch (error) {
      throw new RefusedUse(messageOf(error), { cause: error });
    }
  }
}
