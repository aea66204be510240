/**
 * Supplies the tables and columns that a constructor created on each node in 0.2.0, past the log, to a node that was
 * away then.
 *
 * Such a node fails when it applies an entry that writes to them. `ClassMachine` then runs those `CREATE` and `ALTER`
 * statements of the constructor that are safe to repeat, and applies the entry again.
 */

import { withQuietTrigger } from "../tables/fence.ts";
import { type Change, changeOf } from "../tables/write-set-recorder.ts";
import { addsColumn, type Statement, tableAfter } from "../../support/sql/statement.ts";

export function lacksDefinition(error: unknown): boolean {
  return /no such (?:table|column)|has no column named|columns but \d+ values/.test(String(error));
}

/**
 * Returns the constructor's `CREATE … IF NOT EXISTS` and `ALTER TABLE … ADD` statements, which are safe to run twice.
 * Those that create tables come first, because a constructor can alter a table before it creates it.
 */
export function repeatableDefinitions(statements: readonly Statement[]): readonly Change[] {
  const ensures = ({ tokens }: Statement): boolean =>
    tokens[0]?.key === "create" && tokens.slice(0, 6).some(({ key }) => key === "exists");
  const rank = (statement: Statement): number => Number(tableAfter("create", statement) === undefined);
  return statements
    .filter((statement) => ensures(statement) || addsColumn(statement))
    .toSorted((one, other) => rank(one) - rank(other))
    .map((statement) => changeOf(withQuietTrigger(statement)));
}
