/** The contract between a driver and its host: what the driver needs, and the events that it reports. */

import type { Configuration } from "../../raft/configuration.ts";
import type { Entry, NodeId } from "../../raft/entry.ts";
import type { Message } from "../../raft/message.ts";
import type { RoleName } from "../../raft/role.ts";
import type { MemoryBudget } from "../../support/memory.ts";
import type { ApplierHost, ApplyObserver } from "./applier.ts";
import type { ReplicaStorage } from "../replica/replica-record.ts";
import type { ReplicaObserver } from "../replica/replica.ts";
import type { SnapshotObserver, SnapshotsHost } from "../snapshot/snapshots.ts";
import type { Scheduler } from "./scheduler.ts";

/** The host of a driver. On Cloudflare it is a Durable Object, in tests a simulator. */
export interface DriverHost extends ApplierHost, SnapshotsHost {
  /**
   * Sends messages to a peer, which may get them late, twice or never. The host holds back what is sent after a write
   * until that write is durable, as the output gate of a Durable Object does.
   */
  send(to: NodeId, messages: readonly Message[]): void;
  /** Schedules a call of `onTimer` at the given time or later. It replaces an earlier request. */
  arm(deadlineMs: number): void;
  /** Converts a time of this node's clock to the system's clock. */
  toSystemMs(timeMs: number): number;
  readonly scheduler: Scheduler;
  /** That of the isolate. Missing: the node has a budget of its own. */
  readonly memory?: MemoryBudget;
  /**
   * Called at the start, and when another configuration is in force. Returns whether this node may start elections. It
   * may not if the host knows that the group means another node by this name, or has removed this node.
   */
  configured(configuration: Configuration): boolean;
  /** Called when the role, the term or the leader has changed. */
  roleChanged(change: { readonly role: RoleName; readonly term: number; readonly leader: NodeId | null }): void;
  /** Ends this instance, because its memory may no longer match its storage. */
  abort(error: unknown): void;
  readonly observer: DriverObserver;
  /** Missing: what the node knows about its state's comparison with others is lost at a restart. */
  readonly replicaStorage?: ReplicaStorage | undefined;
  readonly replicaObserver?: ReplicaObserver;
}

/** Observes events. An observer must not change anything. */
export interface DriverObserver extends ApplyObserver, SnapshotObserver {
  /** Called when entries were added to this node's log in one batch. */
  saved(entries: readonly Entry[], nowMs: number): void;
}
