/** A node's membership in its group: its own state, its peers' identities, and the validation of their frames. */

import type { MemberStatus } from "../../protocol/calls.ts";
import type { Founding, GroupSettings, JoinRequest } from "../../protocol/membership.ts";
import type { Configuration } from "../../raft/configuration.ts";
import type { NodeId } from "../../raft/entry.ts";
import { type HintOf, locationHintOf, memberStatuses, settingsOf } from "./attributes.ts";
import { FrameValidator, MembershipState, type NodeView, PeerIdentities } from "./frame-validator.ts";
import { foundingOf, startIndexOf } from "./identity.ts";
import type { MembershipStorage, Retirement } from "./membership-storage.ts";
import type { StoredNode } from "../storage/storage.ts";

/** The node that this membership belongs to. */
export interface GroupMembershipHost {
  readonly view: () => Omit<NodeView, "members">;
  readonly onRetired: (retirement: Retirement) => void;
  /** Called when a peer reports that the group was deleted, up to an epoch. */
  readonly onDeleted: (epoch: number) => void;
  /** Creates a founder that has missed the beginning of the group. Does not throw. */
  readonly invite: (founder: NodeId, founding: Founding) => Promise<unknown>;
  /** The location hint of a node in wrangler.toml. */
  readonly listedHint: HintOf;
}

export class GroupMembership {
  readonly state: MembershipState;
  readonly frameValidator: FrameValidator;
  /** Null unless this group has begun in place of a deleted one. */
  private readonly founding: Founding | null;
  /** The founders to which an invitation is on its way. */
  private readonly invited = new Set<NodeId>();
  private readonly self: NodeId;
  private readonly peers: PeerIdentities;
  private readonly host: GroupMembershipHost;
  private configuration: Configuration;
  /** The settings of the group, in the configuration in force. */
  settings: GroupSettings;
  private readonly groupId: string;

  constructor(storage: MembershipStorage, { identity, configuration }: StoredNode, host: GroupMembershipHost) {
    this.host = host;
    this.configuration = configuration;
    this.settings = settingsOf(configuration);
    this.groupId = identity.groupId;
    this.self = identity.node;
    this.state = new MembershipState(storage, identity, configuration, (retirement) => host.onRetired(retirement));
    this.peers = new PeerIdentities(storage, () => this.configuration);
    const within = (): NodeView => ({ ...host.view(), members: () => this.members });
    this.founding = foundingOf(identity, this.state.first);
    this.frameValidator = new FrameValidator(identity, this.state, this.peers, within, {
      onDeleted: host.onDeleted,
      onEarlierEpoch: (peer) => void this.invite(peer),
    });
  }

  /** The members of the group, as far as this node knows. */
  get members(): readonly MemberStatus[] {
    const told = this.state.retirement?.members ?? [];
    return told.length > 0 ? told : memberStatuses(this.configuration, this.host.listedHint);
  }

  /** The index after which the group's first log began. */
  get startIndex(): number {
    return this.founding === null ? 0 : startIndexOf(this.founding);
  }

  /** The members whose storages this node does not know yet. */
  get peersWithUnknownStorage(): readonly NodeId[] {
    return this.peers.unknown(this.self);
  }

  /** Called when another configuration is in force. Returns whether this node may start elections in it. */
  configured(configuration: Configuration): boolean {
    this.configuration = configuration;
    this.settings = settingsOf(configuration);
    this.state.configured(configuration);
    this.peers.configured(configuration);
    return this.state.status === "member";
  }

  hintOf(id: NodeId): string | undefined {
    return locationHintOf(this.configuration, id, this.host.listedHint);
  }

  /** The information that a new node needs about the group. */
  joinRequest(appliedIndex: number, force: boolean): JoinRequest {
    const { voters, learners } = this.state.first;
    const { groupId } = this;
    return { groupId, first: { voters, learners }, storageIds: this.peers.known(), appliedIndex, force };
  }

  /** A member with a known storage has taken part before. It has lost that storage, and must not begin again. */
  private async invite(peer: NodeId): Promise<void> {
    if (this.founding === null || this.invited.has(peer) || !this.peersWithUnknownStorage.includes(peer)) return;
    this.invited.add(peer);
    await this.host.invite(peer, this.founding);
    this.invited.delete(peer);
  }
}
