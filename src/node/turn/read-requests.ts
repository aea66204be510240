/** Lets each read wait until this node's state is as recent as the read requires. */

import type { Consistency, CallOutcome, ReadBounds } from "../../protocol/calls.ts";
import type { Raft } from "../../raft/raft.ts";
import type { Ready } from "../../raft/ready.ts";
import type { Applier } from "./applier.ts";
import type { Reads } from "./reads.ts";
import { notLeader } from "../refusals.ts";
import { type RequestGate, tooManyRequests } from "./request-gate.ts";
import type { Turns } from "./turns.ts";
import type { Read, Waiters } from "./waiters.ts";

type Request = Omit<Read, "settle">;

export class ReadRequests {
  private readonly raft: Raft;
  private readonly applier: Applier;
  private readonly reads: Reads;
  private readonly waiters: Waiters;
  private readonly gate: RequestGate;
  private readonly turns: Turns;
  /** When the newest confirmed read arrived. The state contains everything that was committed by then. */
  private freshAtMs = Number.NEGATIVE_INFINITY;

  constructor(raft: Raft, applier: Applier, reads: Reads, waiters: Waiters, gate: RequestGate, turns: Turns) {
    this.raft = raft;
    this.applier = applier;
    this.reads = reads;
    this.waiters = waiters;
    this.gate = gate;
    this.turns = turns;
  }

  /** See `Driver.query`. */
  answer(
    request: Request,
    consistency: Consistency,
    nowMs: number,
    { maxStalenessMs = Number.POSITIVE_INFINITY, minIndex = 0 }: ReadBounds,
  ): Promise<CallOutcome> {
    const isBehind = this.raft.log.appliedIndex < minIndex;
    if (!this.turns.areTaken()) {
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
    const { appliedIndex } = this.raft.log;
    for (const { context } of reads) {
      const askedAtMs = this.waiters.confirmed(context, appliedIndex, (read) => this.reads.serve(read, nowMs));
      if (askedAtMs !== null) this.freshAtMs = Math.max(this.freshAtMs, askedAtMs);
    }
  }

  private serve(request: Request, nowMs: number): Promise<CallOutcome> {
    return new Promise((settle) => this.reads.serve({ ...request, settle }, nowMs));
  }

  private waitForIndex(request: Request, minIndex: number, nowMs: number): Promise<CallOutcome> {
    return new Promise((settle) => {
      const context = this.waiters.addBehind({ ...request, minIndex, askedAtMs: nowMs, settle });
      this.turns.take(nowMs, () => {
        if (!this.isOutOfTouch(nowMs)) return;
        // The leader may be quiescent without this node. A read index request wakes it, and it sends the missing
        // entries.
        if (!this.raft.readIndex(context, nowMs)) this.raft.wake(null, nowMs);
      });
    });
  }

  /** Waits for the proof that the leader still led after the read had arrived. */
  private waitForLeader(request: Request, minIndex: number, nowMs: number): Promise<CallOutcome> {
    this.turns.wakeGroup(nowMs);
    // A follower asks the leader for the read index, and then answers from its own state.
    if (this.raft.leader === null) return Promise.resolve(notLeader);
    if (this.gate.refusesRead(request.query)) return Promise.resolve(tooManyRequests);
    const outcome = new Promise<CallOutcome>((settle) => {
      const context = this.waiters.addRead({ ...request, minIndex, askedAtMs: nowMs, settle });
      this.turns.take(nowMs, () => {
        if (!this.raft.readIndex(context, nowMs)) this.waiters.refuseReads();
      });
      // The read round is under way. The disk works in the meantime, and not when the answer arrives.
      if (this.applier.isBehind) this.turns.take(nowMs, () => this.applier.applyDeferred(nowMs));
    });
    this.gate.acceptRead(outcome, nowMs);
    return outcome;
  }

  /**
   * Whether the group may have moved on without this node. True for a follower that has not heard from its leader for
   * longer than any election timeout, and for any quiescent node, even a former leader.
   */
  private isOutOfTouch(nowMs: number): boolean {
    const { role, quiescent, lastContactMs, timing } = this.raft;
    if (quiescent) return true;
    return role === "follower" && nowMs - (lastContactMs ?? Number.NEGATIVE_INFINITY) > timing.electionMaxMs;
  }
}
