/** Starts, stops and deletes the node that a Durable Object stores. */

import type { Env } from "../env.ts";
import type { GroupSettings } from "../protocol/membership.ts";
import type { Sql, StateMachine } from "../state-machine.ts";
import type { EntryId } from "./turn/applier.ts";
import { settingsOf } from "./membership/attributes.ts";
import type { Survivor } from "./membership/recovery.ts";
import { log } from "./metrics/log-lines.ts";
import type { Node } from "./node.ts";
import { NodeTables } from "./node-tables.ts";
import { isStorageFull, setbacks } from "./room/setbacks.ts";
import type { SnapshotStore } from "./snapshot/snapshot-store.ts";
import { type RunningNode, startNode } from "./start-node.ts";
import type { Identity, StoredNode } from "./storage/storage.ts";
import { closeCodes } from "./streams/socket-outlet.ts";

/** A Durable Object, as its node's lifecycle sees it. */
export interface LifecycleHost {
  readonly ctx: DurableObjectState;
  readonly env: Env;
  createStateMachine(sql: Sql): StateMachine;
  createSnapshots(sql: Sql): SnapshotStore;
  /** Called for each node that has started. */
  started(node: Node): void;
}

export type NodeName = Pick<Identity, "group" | "node">;

export class NodeLifecycle {
  readonly tables: NodeTables;
  private readonly host: LifecycleHost;
  private current: RunningNode | null = null;
  /** The settings of the group when its node began to start here. */
  private firstSettings: GroupSettings = {};
  private whyNotStarted: string | null = null;
  private ended = false;
  /** The entry that a recovery is applying. */
  private applying: EntryId | null = null;

  constructor(host: LifecycleHost) {
    this.host = host;
    this.tables = new NodeTables(host.ctx.storage);
  }

  get running(): RunningNode | null {
    return this.current;
  }

  /** Whether this instance has ended itself. It must not touch its storage any more, which belongs to the next one. */
  get hasEnded(): boolean {
    return this.ended;
  }

  get settings(): GroupSettings {
    return this.current?.node.membership.settings ?? this.firstSettings;
  }

  /** The name of the object, or its id if the caller did not use a name. */
  get name(): string {
    const { id } = this.host.ctx;
    return id.name ?? String(id);
  }

  /** Returns the identity of the node, which need not run, or null if there is none. */
  identity(): Identity | null {
    if (this.current !== null) return this.current.node.stored.identity;
    if (this.ended) throw new Error("this instance has ended");
    return this.tables.identity();
  }

  /** Returns the running node, or starts the stored one; null if there is none. */
  resume(): RunningNode | null {
    if (!this.ended && this.current?.node.pauseIsOver === true) this.stop();
    if (this.current !== null) return this.current;
    if (this.ended) throw new Error("this instance has ended");
    if (this.tables.deletedEpoch !== null) return null;
    try {
      const stored = this.tables.open().nodes.open();
      if (stored !== null) this.start(stored);
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      if (isStorageFull(reason)) setbacks.record(this.name, reason, Date.now());
      this.failedToStart(reason);
      throw error;
    }
    return this.current;
  }

  /** Stops the node if there is one. */
  stop(): void {
    this.current?.node.stop();
    this.current = null;
  }

  /** Deletes the node with all its data, so that another one can be created. */
  async clear(): Promise<void> {
    this.stop();
    await this.tables.clear();
  }

  /** Deletes the node because its group is deleted. No node of the group begins here again, up to this epoch. */
  async erase({ group, node }: NodeName, epoch: number): Promise<void> {
    this.leaveGroup();
    log({ event: "deleted", group, node });
    await this.tables.erase(epoch);
  }

  /** Deletes all that is left of a deleted group, and writes the beginning of the next one. */
  async replaceGroup(write: () => void): Promise<void> {
    this.leaveGroup();
    const cleared = this.tables.clear();
    // The platform commits both together. An empty object would begin the first group of its name again.
    this.rewrite(write);
    await cleared;
  }

  /** Changes the data of a stopped node. A failed write ends the instance, which undoes all writes, as in a turn. */
  rewrite<Result>(write: () => Result): Result {
    try {
      return write();
    } catch (error) {
      const reason = error instanceof Error ? `${error.name}: ${error.message}` : String(error);
      if (this.applying !== null) setbacks.record(this.name, reason, Date.now(), this.applying);
      this.host.ctx.abort(reason);
      throw error;
    }
  }

  /** Opens the data that a recovery changes. */
  openSurvivor(): Survivor {
    const { host } = this;
    const { nodes, memberships, recoveries } = this.tables.open();
    const sql = nodes.counted(host.ctx.storage.sql);
    return {
      storage: nodes,
      membership: memberships,
      recoveries,
      snapshots: host.createSnapshots(sql),
      machine: host.createStateMachine(sql),
      applying: (entry) => (this.applying = entry),
    };
  }

  /** Drops what an object keeps of its group outside of the storage, so that a later group of the name inherits nothing. */
  private leaveGroup(): void {
    this.stop();
    setbacks.forgetObject(this.name);
    this.firstSettings = {};
    // A node that was not in memory has not closed its sockets.
    for (const socket of this.host.ctx.getWebSockets()) {
      try {
        socket.close(closeCodes.elsewhere, "this node no longer serves the stream");
      } catch {
        // It is already closed.
      }
    }
  }

  private start(stored: StoredNode): void {
    const { host, name } = this;
    const { nodes: sqlStorage, memberships: membershipStorage, recoveries: recoveryStorage } = this.tables.open();
    this.firstSettings = settingsOf(stored.configuration);
    this.current = startNode(stored, {
      name,
      env: host.env,
      storage: host.ctx.storage,
      sqlStorage,
      membershipStorage,
      recoveryStorage,
      createStateMachine: (sql) => host.createStateMachine(sql),
      createSnapshots: (sql) => host.createSnapshots(sql),
      isRunning: (calls) => this.current?.calls === calls,
      deleted: (epoch) => void this.erase(stored.identity, epoch),
      abort: (reason) => {
        this.ended = true;
        host.ctx.abort(reason);
      },
    });
    host.started(this.current.node);
  }

  /** Logs each reason once. Callers only see that the object cannot be reached. */
  private failedToStart(reason: string): void {
    if (reason === this.whyNotStarted) return;
    this.whyNotStarted = reason;
    const [group = "", node = ""] = (this.host.ctx.id.name ?? "").split("/");
    log({ event: "start_failed", group, node, reason });
  }
}
