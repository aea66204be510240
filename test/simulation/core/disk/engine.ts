/** The contract of a simulated disk with a node's storage and state machine. */

import type { StateMachine } from "../../../../src/node/state-machine.ts";
import type { MembershipStorage, Retirement } from "../../../../src/node/membership/membership-storage.ts";
import type { SnapshotStore } from "../../../../src/node/snapshot/snapshot-store.ts";
import type { Identity, NodeStorage, StoredNode } from "../../../../src/node/storage/storage.ts";
import type { Configuration } from "../../../../src/raft/configuration.ts";
import type { NodeId } from "../../../../src/raft/entry.ts";
import type { DurableImage } from "./durable-image.ts";

/** The identity and membership that an empty disk is initialized with. */
export interface Founding {
  readonly identity: Identity;
  /** The first configuration of the group. */
  readonly configuration: Configuration;
  /** True for a node that a leader has asked to prepare for membership. */
  readonly joined: boolean;
  /** The known storages of its peers. */
  readonly storageIds: Readonly<Record<NodeId, string>>;
  /** The reason why it does not participate; null for a node that does. */
  readonly retirement: Retirement | null;
}

export function firstOf(identity: Identity, configuration: Configuration): Founding {
  return { identity, configuration, joined: false, storageIds: {}, retirement: null };
}

/** A node that has just started from its disk. */
export interface OpenedNode {
  readonly stored: StoredNode;
  readonly storage: NodeStorage;
  readonly snapshots: SnapshotStore;
  readonly membership: MembershipStorage;
  readonly machine: StateMachine;
  /** Creates the state machine again after its state was replaced. */
  renewMachine(): StateMachine;
  /** The whole content of the state machine as text. Equal states have equal texts. */
  content(): string;
}

/** The transactions of a node. The last ones may not be durable yet. */
export interface DiskEngine {
  /** Whether any write is durable. */
  readonly exists: boolean;
  /** Starts a new incarnation. Its writes are one transaction. */
  open(): OpenedNode;
  /** Makes the oldest pending transaction durable. */
  flushed(): void;
  /** Loses all pending transactions. `image` is the node's state after the others. */
  crash(image: DurableImage): void;
  close(): void;
}
