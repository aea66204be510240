/** The membership of a node with storage in memory. */

import { emptyCursor, type Sql } from "../../../../src/support/sql/sql.ts";
import {
  MembershipStorage,
  type Retirement,
  type StoredMembership,
} from "../../../../src/node/membership/membership-storage.ts";
import type { Configuration } from "../../../../src/raft/configuration.ts";
import type { NodeId } from "../../../../src/raft/entry.ts";
import type { Cells } from "./cells.ts";

/** Replaces the SQL tables of the real class. No code uses them here. */
const noSql: Sql = {
  exec: emptyCursor,
};

export class MemoryMembership extends MembershipStorage {
  private readonly cells: Cells;

  constructor(cells: Cells) {
    super(noSql);
    this.cells = cells;
  }

  override create(joined: boolean, firstConfiguration: Configuration): void {
    this.write({ joined, firstConfiguration, admitted: !joined, retirement: null });
  }

  override read(): StoredMembership {
    const text = this.cells.get("membership");
    if (text === undefined) throw new Error("the node's storage has no configuration");
    return JSON.parse(String(text)) as StoredMembership;
  }

  override saveAdmitted(): void {
    this.write({ ...this.read(), admitted: true });
  }

  override saveAbsentIndex(absentIndex: number): void {
    this.write({ ...this.read(), absentIndex });
  }

  override saveRetirement(retirement: Retirement): void {
    this.write({ ...this.read(), retirement });
  }

  override peers(): Map<NodeId, string> {
    return new Map(JSON.parse(String(this.cells.get("peers") ?? "[]")) as [NodeId, string][]);
  }

  override savePeer(id: NodeId, storageId: string): void {
    this.writePeers(this.peers().set(id, storageId));
  }

  override forgetPeer(id: NodeId): void {
    const peers = this.peers();
    peers.delete(id);
    this.writePeers(peers);
  }

  override forgetPeers(): void {
    this.writePeers(new Map());
  }

  private write(membership: StoredMembership): void {
    this.cells.set("membership", JSON.stringify(membership));
  }

  private writePeers(peers: ReadonlyMap<NodeId, string>): void {
    this.cells.set("peers", JSON.stringify([...peers]));
  }
}
