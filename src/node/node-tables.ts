/**
 * The storage of an object: a node's tables, the mark of a deleted group, a record of members, or nothing.
 *
 * All objects of the binding have the same class, and any call creates one, even a mere question to a wrong name. So
 * this class finds out what an object contains, without creating tables in an empty one.
 *
 * A deletion leaves a mark, because an empty object would begin the group again at its next call. The mark has the
 * group's epoch. The object also keeps the location hint with which it was created, because it never moves.
 */

import { epochOf, type StartRequest } from "./protocol/membership.ts";
import { type Configuration, isJoint, members } from "../raft/configuration.ts";
import { literal } from "../support/sql/table-shape.ts";
import type { Tables } from "./membership/bootstrap.ts";
import { MemberRecord } from "./membership/member-record.ts";
import { MembershipStorage } from "./membership/membership-storage.ts";
import { SqlNodeStorage } from "./storage/sql-storage.ts";
import type { Identity } from "./storage/storage.ts";

export class NodeTables {
  private readonly storage: DurableObjectStorage;
  private tables: Tables | null = null;
  private deleted: { readonly epoch: number | null } | undefined;

  /**
   * The constructor does not read the storage, because a read can throw. If the constructor of a Durable Object throws,
   * the WebSocket message that has woken the object is lost, and no handler can close the socket.
   */
  constructor(storage: DurableObjectStorage) {
    this.storage = storage;
  }

  /** The last epoch of this object's group that was deleted here, or null. An object with a node has none. */
  get deletedEpoch(): number | null {
    this.deleted ??= { epoch: (this.readView("raft_state", "deleted_epoch") ?? null) as number | null };
    return this.deleted.epoch;
  }

  /** Creates missing tables. An object without a node needs none. */
  open(): Tables {
    const { sql } = this.storage;
    this.tables ??= {
      // A turn has no `await` in it, so the platform commits its writes together or, when the turn aborts the object,
      // loses them together. A savepoint inside it would only cost time (Durable Objects docs, "Automatic write
      // coalescing").
      storage: new SqlNodeStorage(sql, (work) => work()),
      membership: new MembershipStorage(sql),
    };
    return this.tables;
  }

  /**
   * Null if there are no tables. A call that only asks must not create any, because no deletion of the group would know
   * of this object.
   */
  existing(): Tables | null {
    return this.tables ?? (this.deletedEpoch === null && this.has("raft_state") ? this.open() : null);
  }

  /** Returns null if the caller only reads, and the record has no tables yet. */
  openMemberRecord(adds: boolean): MemberRecord | null {
    return adds || this.has("raft_members") ? new MemberRecord(this.storage.sql) : null;
  }

  /** Returns the identity of the stored node, or null if there is none. */
  identity(): Identity | null {
    return this.existing()?.storage.identity() ?? null;
  }

  /** Returns the epoch of the stored node, or the first one that a new node may have here. */
  epoch(): number {
    const identity = this.identity();
    return identity === null ? (this.deletedEpoch ?? -1) + 1 : epochOf(identity.groupId);
  }

  /** The hint with which a leader has created this object, or null for none. Undefined if no leader has. */
  firstHint(): string | null | undefined {
    return this.readView("raft_region", "hint") as string | null | undefined;
  }

  /**
   * Stores the location hint, unless a hint is stored already. It is stored as an SQL view, because a view needs no
   * database page of its own.
   */
  keepFirstHint(hint: string | null): void {
    this.storage.sql.exec(
      `CREATE VIEW IF NOT EXISTS raft_region AS SELECT ${hint === null ? "NULL" : literal(hint)} AS hint`,
    );
  }

  /** Deletes everything, the alarm included, except the hint and a decided start: the object stays where it is. The node must have stopped. */
  clear(): Promise<void> {
    const [hint, start] = [this.firstHint(), this.decidedStart()];
    this.tables = null;
    this.deleted = { epoch: null };
    // No other event reaches this object until `deleteAll` has finished, because the platform's input gate is closed
    // while storage operations run.
    const deleted = this.storage.deleteAll();
    if (hint !== undefined) this.keepFirstHint(hint);
    if (start !== undefined) this.decideStart(start);
    return deleted;
  }

  /** Returns the first `startMs` that was proposed for this epoch. The decision outlasts a late call of the deletion. */
  decideStart({ epoch, startMs }: StartRequest): number {
    const decided = this.decidedStart();
    if (decided !== undefined && decided.epoch >= epoch) return decided.startMs;
    this.storage.sql.exec("DROP VIEW IF EXISTS raft_start");
    this.storage.sql.exec(`CREATE VIEW raft_start AS SELECT ${literal(JSON.stringify({ epoch, startMs }))} AS start`);
    return startMs;
  }

  private decidedStart(): StartRequest | undefined {
    const text = this.readView("raft_start", "start");
    return typeof text === "string" ? (JSON.parse(text) as StartRequest) : undefined;
  }

  /**
   * Deletes everything but the mark that keeps the group from beginning here again, up to an epoch. The mark is a view, which
   * needs no page of its own. It has the name of the table that every node has, so no node can be created beside it.
   */
  erase(epoch: number): Promise<void> {
    const last = this.existing() !== null && this.epoch() === epoch ? this.describeMembers() : null;
    const index = this.existing() === null ? this.deletedIndex() : this.appliedIndex();
    const cleared = this.clear();
    // The platform commits both together, because no other event comes between them. The statement of a view takes no parameters.
    const columns = `${Math.trunc(epoch)} AS deleted_epoch, ${last === null ? "NULL" : literal(last)} AS last_members`;
    this.storage.sql.exec(`CREATE VIEW raft_state AS SELECT ${columns}, ${index ?? "NULL"} AS last_index`);
    this.deleted = { epoch };
    return cleared;
  }

  /**
   * Returns the members that the deleted node knew last, as JSON. The deletion of the group continues at those members,
   * because the group may have moved to other nodes.
   */
  lastMembers(): string | null {
    return (this.readView("raft_state", "last_members") ?? null) as string | null;
  }

  /** The last index that the deleted node had applied. The next group of its name continues above it. */
  deletedIndex(): number | undefined {
    return (this.readView("raft_state", "last_index") ?? undefined) as number | undefined;
  }

  private appliedIndex(): number | undefined {
    return this.storage.sql.exec<{ n: number }>("SELECT applied_index AS n FROM raft_state").toArray()[0]?.n;
  }

  /** Reads the row directly, because a node that can't start must be deleted too. */
  private describeMembers(): string | null {
    const statement = "SELECT configuration AS text, applied_index AS applied FROM raft_state";
    const [row] = this.storage.sql.exec<{ text: string; applied: number }>(statement).toArray();
    if (row === undefined) return null;
    const configuration = JSON.parse(row.text) as Configuration;
    const voters = isJoint(configuration) ? undefined : configuration.voters;
    return JSON.stringify({ index: row.applied, voters, members: members(configuration) });
  }

  private has(name: string): boolean {
    return this.storage.sql.exec("SELECT 1 FROM sqlite_schema WHERE name = ?", name).toArray().length > 0;
  }

  /** Undefined if there is no such view or column. */
  private readView(view: string, column: string): unknown {
    const { sql } = this.storage;
    const views = sql.exec("SELECT 1 FROM sqlite_schema WHERE type = 'view' AND name = ?", view).toArray();
    return views.length === 0 ? undefined : sql.exec(`SELECT * FROM ${view}`).toArray()[0]?.[column];
  }
}
