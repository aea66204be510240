/** Lets each read wait until this node's state is as recent as the read requires. */

import type { Consistency, CallOutcome, ReadBounds } from "../../protocol/calls.ts";
import type { Ready } from "../../raft/ready.ts";
import { tooManyRequests } from "./admission.ts";
import type { Applier } from "./applier.ts";
import type { ReadSteps } from "./reads.ts";
import { notLeader, type Refused } from "../refusals.ts";
import type { Turns } from "./turns.ts";
import type { Read } from "./waiters.ts";

type Request = Omit<Read, "settle">;

export interface ReadsDriver extends Turns {
  readonly applier: Applier;
  readonly readSteps: ReadSteps;
  /** Why this node answers no reads at all; null if it does. */
  readonly readRefusal: Refused | null;
  current(nowMs: number): unknown;
}

export class ReadRequests {
  private readonly driver: ReadsDriver;
  /** When the newest confirmed read arrived. The state contains everything that was committed by then. */
  private freshAtMs = Number.NEGATIVE_INFINITY;

  constructor(driver: ReadsDriver) {
    this.driver = driver;
  }

  /**
   * Answers a read. A linearizable read waits for the proof that its leader still led after the read had arrived. A
   * stale read with a bound does so only if this node's state may be too old. Without a query, the call only waits.
   */
  query(
    query: Uint8Array | null,
    consistency: Consistency,
    expiresAtMs: number,
    nowMs: number,
    { maxStalenessMs = Number.POSITIVE_INFINITY, minIndex = 0 }: ReadBounds = {},
  ): Promise<CallOutcome> {
    const { driver } = this;
    if (driver.readRefusal !== null) return Promise.resolve(driver.readRefusal);
    // If the read has to wait, the disk works in the meantime.
    if (consistency === "stale") driver.current(nowMs);
    const request = { query, expiresAtMs };
    const isBehind = driver.raft.log.appliedIndex < minIndex;
    if (!driver.isActive) {
      const isEnough = consistency === "stale" && maxStalenessMs === Number.POSITIVE_INFINITY && !isBehind;
      return isEnough ? this.serve(request, nowMs) : Promise.resolve(notLeader);
    }
    if (consistency === "stale" && nowMs - this.freshAtMs <= maxStalenessMs) {
      return isBehind ? this.waitForIndex(request, minIndex, nowMs) : this.serve(request, nowMs);
    }
    return this.waitForLeader(request, minIndex, nowMs);
  }

  /** Called when the core has confirmed reads. Answers those whose `minIndex` is applied. */
  confirmed({ reads }: Ready, nowMs: number): void {
    const { raft, waiters, readSteps } = this.driver;
    for (const { context } of reads) {
      const askedAtMs = waiters.confirmed(context, raft.log.appliedIndex, (read) => readSteps.serve(read, nowMs));
      if (askedAtMs !== null) this.freshAtMs = Math.max(this.freshAtMs, askedAtMs);
    }
  }

  private serve(request: Request, nowMs: number): Promise<CallOutcome> {
    return new Promise((settle) => this.driver.readSteps.serve({ ...request, settle }, nowMs));
  }

  private waitForIndex(request: Request, minIndex: number, nowMs: number): Promise<CallOutcome> {
    const { raft, waiters } = this.driver;
    return new Promise((settle) => {
      const context = waiters.addBehind({ ...request, minIndex, askedAtMs: nowMs, settle });
      this.driver.turn(nowMs, () => {
        if (!this.isOutOfTouch(nowMs)) return;
        // The leader may be quiescent without this node. A read index request wakes it, and it sends the missing
        // entries.
        if (!raft.readIndex(context, nowMs)) raft.wake(null, nowMs);
      });
    });
  }

  /** Waits for the proof that the leader still led after the read had arrived. */
  private waitForLeader(request: Request, minIndex: number, nowMs: number): Promise<CallOutcome> {
    const { raft, waiters, gate, applier } = this.driver;
    this.driver.wakeGroup(null, nowMs);
    // A follower asks the leader for the read index, and then answers from its own state.
    if (raft.leader === null) return Promise.resolve(notLeader);
    if (gate.refusesRead(request.query)) return Promise.resolve(tooManyRequests);
    const outcome = new Promise<CallOutcome>((settle) => {
      const context = waiters.addRead({ ...request, minIndex, askedAtMs: nowMs, settle });
      this.driver.turn(nowMs, () => {
        if (!raft.readIndex(context, nowMs)) waiters.refuseReads();
      });
      // The read round is under way. The disk works in the meantime, and not when the answer arrives.
      if (applier.isBehind) this.driver.turn(nowMs, () => applier.applyDeferred(nowMs));
    });
    gate.acceptRead(outcome, nowMs);
    return outcome;
  }

  /**
   * Whether the group may have moved on without this node. True for a follower that has not heard from its leader for
   * longer than any election timeout, and for any quiescent node, even a former leader.
   */
  private isOutOfTouch(nowMs: number): boolean {
    const { role, quiescent, lastContactMs, timing } = this.driver.raft;
    if (quiescent) return true;
    return role === "follower" && nowMs - (lastContactMs ?? Number.NEGATIVE_INFINITY) > timing.electionMaxMs;
  }
}
