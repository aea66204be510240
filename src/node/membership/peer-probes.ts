/** Sends other members empty frames, whose answers say which storage they have, and whether this node was removed. */

import type { NodeId } from "../../raft/entry.ts";
import type { Driver } from "../turn/driver.ts";
import type { CallAnswer } from "../transport/transport.ts";
import type { GroupMembership } from "./group-membership.ts";
import { RemovalCheck } from "./removal-check.ts";

export interface PeerProbesHost {
  readonly driver: Driver;
  readonly membership: GroupMembership;
  nowMs(): number;
  /** Sends a peer an empty frame. */
  probe(peer: NodeId): Promise<CallAnswer>;
}

export class PeerProbes {
  private readonly host: PeerProbesHost;
  private readonly removalCheck = new RemovalCheck();
  /** Members that are being asked for their storage. */
  private readonly peersBeingAsked = new Set<NodeId>();

  constructor(host: PeerProbesHost) {
    this.host = host;
  }

  /** Asks the other members whether this node was removed, if it may have missed that. */
  checkRemoval(): void {
    const { driver, membership } = this.host;
    if (membership.state.status !== "member") return;
    if (!this.removalCheck.isDue(driver.raft, this.host.nowMs())) return;
    for (const { id } of membership.members) if (id !== driver.raft.id) void this.askAboutRemoval(id);
  }

  /**
   * Postpones the elections of a node without a log until every other member has answered or failed. Several nodes may
   * have lost their storage, and together they would form an empty group. A member that has the log refuses a node that
   * it knows by another storage, and that node stops participating. In a new group the answers arrive before the first
   * election.
   */
  async learnStoragesBeforeElections(): Promise<void> {
    const { driver, membership } = this.host;
    const { state, peersWithUnknownStorage, startIndex } = membership;
    if (driver.raft.log.lastIndex > startIndex || state.status !== "member" || peersWithUnknownStorage.length === 0) {
      return;
    }
    driver.postponeElections(true, this.host.nowMs());
    await Promise.all(peersWithUnknownStorage.map((id) => this.askForStorage(id)));
    driver.postponeElections(false, this.host.nowMs());
  }

  /**
   * Asks the other members for their storages. Called as soon as there is a leader. A node that only heard from the
   * leader could not distinguish a member that has lost its storage from the former one of the same name.
   */
  learnStorages(): void {
    for (const id of this.host.membership.peersWithUnknownStorage) {
      if (!this.peersBeingAsked.has(id)) void this.askForStorage(id);
    }
  }

  private async askForStorage(peer: NodeId): Promise<void> {
    this.peersBeingAsked.add(peer);
    await this.host.probe(peer);
    this.peersBeingAsked.delete(peer);
  }

  private async askAboutRemoval(peer: NodeId): Promise<void> {
    this.removalCheck.asked();
    const { result } = await this.host.probe(peer);
    this.removalCheck.ended(result === "ok" || result === "refused" ? this.host.nowMs() : null);
  }
}
