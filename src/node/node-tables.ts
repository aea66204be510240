/** The storage of an object: a node's tables, the mark of a deleted group, a record of members, or nothing. */

import { epochOf } from "../protocol/membership.ts";
import type { Sql } from "../state-machine.ts";
import { MemberRecord } from "./membership/member-record.ts";
import { MembershipStorage } from "./membership/membership-storage.ts";
import { RecoveryStorage } from "./membership/recovery-storage.ts";
import { SqlNodeStorage } from "./storage/sql-storage.ts";
import type { Identity } from "./storage/storage.ts";

interface Tables {
  readonly nodes: SqlNodeStorage;
  readonly memberships: MembershipStorage;
  readonly recoveries: RecoveryStorage;
}

export class NodeTables {
  private readonly storage: DurableObjectStorage;
  private tables: Tables | null = null;
  private deletion: number | null;

  constructor(storage: DurableObjectStorage) {
    this.storage = storage;
    this.deletion = readDeletion(storage.sql);
  }

  /** The last epoch of this object's group that was deleted here, or null. An object with a node has none. */
  get deletedEpoch(): number | null {
    return this.deletion;
  }

  /** Creates missing tables. An object without a node needs none. */
  open(): Tables {
    const { sql } = this.storage;
    this.tables ??= {
      // A turn has no `await` in it, so the platform commits its writes together or, when the turn aborts the object,
      // loses them together. A savepoint inside it would only cost time (Durable Objects docs, "Automatic write
      // coalescing").
      nodes: new SqlNodeStorage(sql, (work) => work()),
      memberships: new MembershipStorage(sql),
      recoveries: new RecoveryStorage(sql),
    };
    return this.tables;
  }

  /** Creates the record's tables if they are missing. Only the object of the record needs them. */
  openMemberRecord(): MemberRecord {
    return new MemberRecord(this.storage.sql);
  }

  /** Returns the identity of the stored node, or null if there is none. */
  identity(): Identity | null {
    return this.deletion === null ? this.open().nodes.identity() : null;
  }

  /** Returns the epoch of the stored node, or the first one that a new node may have here. */
  epoch(): number {
    const identity = this.identity();
    return identity === null ? (this.deletion ?? -1) + 1 : epochOf(identity.groupId);
  }

  /** Deletes everything, the alarm included. The node must have stopped. */
  async clear(): Promise<void> {
    this.tables = null;
    this.deletion = null;
    // No other event reaches this object until then: its input gate is closed while storage operations run.
    await this.storage.deleteAll();
  }

  /** Deletes everything but the mark that keeps the group from beginning here again, up to an epoch. */
  async erase(epoch: number): Promise<void> {
    const cleared = this.clear();
    // The platform commits both together, because no other event comes between them.
    markDeleted(this.storage.sql, epoch);
    this.deletion = epoch;
    await cleared;
  }
}

/**
 * The mark is a view, which needs no page of its own. It has the name of the table that every node has, so an earlier
 * release, which does not know the mark, fails to start a node here.
 */
export function markDeleted(sql: Sql, epoch: number): void {
  // The statement of a view takes no parameters.
  sql.exec(`CREATE VIEW raft_state AS SELECT ${Math.trunc(epoch)} AS deleted_epoch`);
}

/** Returns the last deleted epoch of this object's group, or null if the group was not deleted. */
export function readDeletion(sql: Sql): number | null {
  const mark = "SELECT name FROM sqlite_schema WHERE type = 'view' AND name = 'raft_state'";
  if (sql.exec(mark).toArray().length === 0) return null;
  const [row] = sql.exec<{ deleted_epoch: number }>("SELECT deleted_epoch FROM raft_state").toArray();
  return row?.deleted_epoch ?? 0;
}
