/** What the store, the classes or a user's state machine add to a node. */

import type { Sql } from "../support/sql/sql.ts";
import type { Refused } from "./base/refusals.ts";
import type { HostedMachine } from "./contract/internal.ts";
import type { Node, NodeEnvironment } from "./node.ts";
import type { GroupKind } from "./protocol/calls.ts";
import type { SnapshotStore } from "./snapshot/snapshot-store.ts";
import type { StartGate } from "./start/start-gate.ts";
import type { Identity, NodeName } from "./storage/storage.ts";
import type { Failures } from "./turn/failures.ts";

export interface Application {
  readonly kind: GroupKind;
  /** Whether a new member must get a snapshot, because a replay of the log may lead to another state. */
  readonly forbidsReplay?: true;
  /** How long its nodes may keep what is left of deleted data. */
  readonly keepMs: number;
  /** Whether the registry of the class lists this group. */
  isRegistered(group: string): boolean;
  open(sql: Sql): OpenState;
  /** Whether the group of this node was ever used. A group of the same name in a jurisdiction asks that. */
  hasData(node: Node): boolean;
  /** Holds back the calls to a group that may have its data elsewhere. */
  gate?(): StartGate | null;
  /** Returns undefined if the alarm is the node's. */
  takeAlarm?(): Promise<void> | undefined;
  /** Serves a step of a restore that needs no running node. */
  rescue?(path: string, body: Uint8Array, name: NodeName): Response | Promise<Response>;
  /** Serves a step of an export or an import. */
  transfer?(path: string, body: Uint8Array, node: Node): Response;
  /** Called before a call reaches the state machine. Returns why it may not, or null. */
  admit?(node: Node): Refused | null;
}

/** The tables of a state machine. */
export interface OpenState {
  readonly snapshots: SnapshotStore;
  readonly createMachine: () => HostedMachine;
  /** Missing if an exception of the state machine means a broken invariant. */
  readonly failuresOf?: (identity: Identity) => Failures;
  /** Called if a node is built over these tables. */
  readonly partsOf?: (built: BuiltNode) => Pick<NodeEnvironment, "turnEnded">;
}

/** A node while it is built. */
export interface BuiltNode {
  readonly identity: Identity;
  readonly node: () => Node;
  readonly isMember: () => boolean;
  readonly nowMs: () => number;
  /** Ensures that the alarm fires by this time. */
  readonly arm: (deadlineMs: number) => void;
}
