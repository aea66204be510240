/**
 * Notifies the former members of a recovered group, until each one has replied.
 *
 * In a forced recovery, an operator makes one surviving node a new group, because the majority seems to be lost. If
 * that majority was only cut off, two groups of the same name accept writes. So the new group keeps calling the former
 * members, which stop as soon as they see its id.
 *
 * An idle group sends these notices too, for 30 days, because the former majority may have removed the survivor and
 * kept all clients. They are sent when the node starts, from its alarm, and while clients call it, at most once a
 * second.
 */

import type { NodeId } from "../../raft/entry.ts";
import { type CallAnswer, isAnswered } from "../transport/transport.ts";
import type { MembershipStorage } from "./membership-storage.ts";

export interface NoticesHost {
  /** The time of the recovery. */
  readonly recoveredAtMs: number;
  /** Whether the node runs, and is a member. */
  isMember(): boolean;
  /** Sends a peer an empty frame. */
  call(to: NodeId): Promise<CallAnswer>;
  /** Ensures that the alarm fires by this time. */
  arm(deadlineMs: number): void;
}

/**
 * The shortest pause between two notices, which applies while clients call. Two groups that can reach each other then
 * coexist for at most this long, plus the timeout of a lost call. Calls to a lost member cost less than calls to a live
 * one.
 */
const minPauseMs = 1000;
/**
 * The longest pause. An idle group whose former members are lost for good must cost little, and after `repeatsForMs`
 * nothing.
 */
const maxPauseMs = 3_600_000;
const repeatsForMs = 30 * 24 * maxPauseMs;
/** Between the two limits, the pause of an idle group is this share of the time since the recovery. */
const pauseShare = 1 / 8;

/**
 * A recovered node has no other reason to call a former member. Without notices, a majority that was cut off but not
 * lost, or another recovered node, would continue as a second group of the same name.
 *
 * A notice is an empty frame: each node learns from the other's identity which group continues.
 */
export class RecoveryNotices {
  private readonly storage: MembershipStorage;
  private readonly host: NoticesHost;
  private untold: readonly NodeId[];
  private readonly called = new Set<NodeId>();
  private lastMs = Number.NEGATIVE_INFINITY;
  private nextMs = Number.NEGATIVE_INFINITY;

  constructor(storage: MembershipStorage, host: NoticesHost) {
    this.storage = storage;
    this.host = host;
    this.untold = storage.recovery().untold;
  }

  /** Calls all members that may not know of the recovery, unless they were called a moment ago. */
  send(nowMs: number): void {
    if (this.untold.length === 0 || nowMs - this.lastMs < minPauseMs) return;
    this.lastMs = nowMs;
    for (const id of this.untold) if (!this.called.has(id)) void this.notify(id);
  }

  /**
   * Called when the node starts, and when its alarm fires. The former majority may have removed this node and kept all
   * clients. Without these notices it would acknowledge writes until some client called this node. That would end the
   * former group, and lose all those writes.
   */
  repeat(nowMs: number): void {
    const ageMs = nowMs - this.host.recoveredAtMs;
    if (this.untold.length === 0 || ageMs > repeatsForMs || !this.host.isMember()) return;
    if (nowMs >= this.nextMs) {
      this.nextMs = nowMs + Math.min(Math.max(pauseShare * ageMs, minPauseMs), maxPauseMs);
      this.send(nowMs);
    }
    this.host.arm(this.nextMs);
  }

  private async notify(id: NodeId): Promise<void> {
    this.called.add(id);
    const answer = await this.host.call(id);
    this.called.delete(id);
    // A node of another group evaluates the frame before it refuses it. A member of this group accepts it.
    if (!isAnswered(answer)) return;
    this.untold = this.untold.filter((other) => other !== id);
    this.storage.saveRecovery({ ...this.storage.recovery(), untold: this.untold });
  }
}
