/** The tables of a state machine. */

import type { DigestPart } from "../../support/sql/digest-tables.ts";
import type { CommittedCommand } from "./command.ts";

/**
 * For choosing what the nodes compare. With or without these hooks, tables and their snapshots have these limits:
 * - A name that the library uses is refused. All but `snapshot_definitions` begin with `raft_`.
 * - An FTS5 index of another table is built anew from the rows that it had, with the texts that your triggers pass to
 *   it. Without triggers, these are the texts of the table. An FTS5 table with its own rows and an R*Tree are copied in one
 *   step, which needs time and space for their rows. A contentless FTS5 table can't be copied, and is refused.
 * - Snapshots can change the text in `sqlite_schema`, the order in which an R*Tree returns rows, and `rowsWritten` of a virtual
 *   table or of several statements that call `changes()`.
 * - The receiver computes generated columns and checks from stored values, so wrap a JSON column in `json()` there.
 * - A transfer starts over when either node restarts, or when a command alters or drops a definition, or adds a trigger or a
 *   unique index. The sender restarts if a write fails other than by a constraint or a wrong name, because the snapshot's
 *   triggers may be the cause.
 * - If the receiver can't hold both its old and its new tables, remove it and add it again. The new ones can take twice the
 *   sender's space with a descending primary key or foreign keys, and grow by the defaults of added columns.
 */
export interface TableHooks {
  /**
   * The only tables that the nodes compare. Missing: all. Snapshots and exports have all tables in any case. A command after which
   * the state machine has no table fails, unless this list is empty.
   */
  readonly tables?: readonly string[] | undefined;

  /**
   * Returns the digest of one part of the present state, without writing anything. The nodes compare one part after another,
   * each after the same entry, about eight rows for each command. A node whose digest differs from the majority's stops serving
   * and voting, and is rebuilt from a snapshot. So the result must follow from the log alone, and not from restarts, snapshots
   * or the sizes of batches. Missing: the rows of all `tables` are compared.
   *
   * @param from the `next` of an earlier part, of any node and any earlier state. Empty for the first part
   * @param work about how many short rows to read
   */
  digest?(from: string, work: number): DigestPart;

  /**
   * Returns whether `apply` will change the definitions of tables for these commands, which then never stay unapplied. Your own
   * state machine does not need it, because the node sees each change.
   */
  changesTables?(commands: readonly CommittedCommand[]): boolean;
}
