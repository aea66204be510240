/** The state of this node's membership: joining, member, removed, fenced or superseded. */

import type { MembershipStatus } from "../../protocol/membership.ts";
import { type Configuration, isMember } from "../../raft/configuration.ts";
import { attributesOf } from "./attributes.ts";
import type { MembershipStorage, Retirement, StoredMembership } from "./membership-storage.ts";
import type { Identity } from "../storage/storage.ts";

export class MembershipState {
  private readonly storage: MembershipStorage;
  private readonly identity: Identity;
  private readonly stored: StoredMembership;
  private admitted: boolean;
  private named: boolean;
  private retired: Retirement | null;
  private readonly onRetired: (retirement: Retirement) => void;

  constructor(
    storage: MembershipStorage,
    identity: Identity,
    configuration: Configuration,
    onRetired: (retirement: Retirement) => void,
  ) {
    this.storage = storage;
    this.identity = identity;
    this.stored = storage.read();
    this.admitted = this.stored.admitted;
    this.retired = this.stored.retirement;
    this.onRetired = onRetired;
    this.named = false;
    this.configured(configuration);
  }

  get status(): MembershipStatus {
    if (this.retired !== null) return this.retired.standing;
    if (this.named) return "member";
    return this.admitted ? "removed" : "joining";
  }

  get retirement(): Retirement | null {
    return this.retired;
  }

  /** The group's first configuration. */
  get first(): Configuration {
    return this.stored.firstConfiguration;
  }

  get reason(): string | null {
    const { status, retired } = this;
    if (status === "member") return null;
    if (status === "joining") return "the group has not added this node yet";
    return retired?.reason ?? "the group's configuration no longer lists this node";
  }

  /** Called when another configuration is in force. */
  configured(configuration: Configuration): void {
    this.named = this.isNamedBy(configuration);
    if (!this.named || this.admitted) return;
    this.admitted = true;
    this.storage.saveAdmitted();
  }

  /** Ends the membership for good. The first retirement counts; later ones are ignored. */
  retire(retirement: Retirement): void {
    if (this.retired !== null) return;
    this.retired = retirement;
    this.storage.saveRetirement(retirement);
    this.onRetired(retirement);
  }

  /**
   * Called when a peer knows this node's name by another storage. If the group itself has asked this storage to join,
   * the peer's knowledge is outdated. Otherwise this node had an earlier storage, whose votes and acknowledgements are
   * lost.
   */
  replaced(by: string): void {
    if (this.stored.joined) return;
    this.retire({
      standing: "fenced",
      reason: `${by} knows this node by another storage: this one was created after the other was lost`,
      leader: null,
      members: [],
    });
  }

  /** A configuration may list another storage of the same name: an earlier or a later one. */
  private isNamedBy(configuration: Configuration): boolean {
    const { node, storageId } = this.identity;
    if (!isMember(configuration, node)) return false;
    const attributes = attributesOf(configuration, node);
    return attributes === null ? !this.stored.joined : attributes.storageId === storageId;
  }
}
