/**
 * Adds the members again that a restore has removed.
 *
 * A restore makes one node the only member, and its Worker can end at any step. So that node stores the list of members
 * beforehand. If it is still alone when no restore is under way, it adds them itself. Its alarm repeats that until they
 * all respond, also in an idle group.
 */

import type { BuiltNode } from "../../node/application.ts";
import type { MembershipStorage, StoredRecovery } from "../../node/membership/membership-storage.ts";
import { additionOf } from "../../node/protocol/membership.ts";
import type { MemberSpecification } from "../../node/protocol/calls.ts";
import { isJoint } from "../../raft/configuration.ts";

/** The pause before the first attempt, in which a Worker that still runs adds the members. */
const minPauseMs = 1000;
/** A group whose members are lost for good must cost little. */
const maxPauseMs = 3_600_000;
/** Between the two limits, the pause is this share of the time since the restore. */
const pauseShare = 1 / 8;
/** How long the list awaits the removal of the members. After that, an operator may want a single node. */
const awaitsRemovalMs = 5 * 60_000;
const changeTimeoutMs = 10_000;

export class MemberReturn {
  private readonly host: BuiltNode;
  private readonly storage: MembershipStorage;
  /** When the stored list needs the next look. */
  private nextMs = Number.NEGATIVE_INFINITY;

  constructor(host: BuiltNode, storage: MembershipStorage) {
    this.host = host;
    this.storage = storage;
  }

  /** Stores the members that the group gets back, or deletes the list. */
  expect(returning: readonly MemberSpecification[] | undefined): void {
    this.store({ returning, returnTimes: undefined });
    this.nextMs = Number.NEGATIVE_INFINITY;
  }

  /** Called after each turn. */
  review(): void {
    const { host } = this;
    if (this.nextMs === Infinity || !host.isMember()) return;
    if (host.nowMs() >= this.nextMs) this.nextMs = this.look(host.nowMs());
    host.arm(this.nextMs);
  }

  /** Returns the time of the next look. It is stored, because the node may leave memory before. */
  private look(nowMs: number): number {
    const { returning = [], returnTimes } = this.storage.recovery();
    if (returning.length <= 1) return Infinity;
    if (returnTimes !== undefined && nowMs < returnTimes.nextMs) return returnTimes.nextMs;
    const { membership, driver, environment } = this.host.node();
    const sinceMs = returnTimes?.sinceMs ?? nowMs;
    const isUnderWay = environment.snapshots.staging() !== null || isJoint(driver.raft.configuration);
    if (returnTimes !== undefined && !isUnderWay) {
      // A change of the members can't begin within a turn.
      if (membership.members.length === 1) queueMicrotask(() => void this.add(returning).catch(() => undefined));
      else if (nowMs - sinceMs >= awaitsRemovalMs) {
        this.expect(undefined);
        return Infinity;
      }
    }
    const nextMs = nowMs + Math.min(Math.max(pauseShare * (nowMs - sinceMs), minPauseMs), maxPauseMs);
    this.store({ returnTimes: { sinceMs, nextMs } });
    return nextMs;
  }

  private async add(members: readonly MemberSpecification[]): Promise<void> {
    const node = this.host.node();
    const { driver, administration, stored } = node;
    // An idle node leads only once it is woken.
    await driver.reads.query(null, "linearizable", node.latestMs() + changeTimeoutMs, node.nowMs());
    if (!this.host.isMember() || administration.isChanging || node.membership.members.length > 1) return;
    const changes = members.filter(({ id }) => id !== stored.identity.node).map((one) => additionOf(one, true));
    // A node that has missed its removal still has the former state, which only `force` replaces.
    await administration.change({ changes, force: true }, changeTimeoutMs);
  }

  private store(changed: Partial<StoredRecovery>): void {
    this.storage.saveRecovery({ ...this.storage.recovery(), ...changed });
  }
}
