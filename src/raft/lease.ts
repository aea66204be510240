/**
 * The leader's lease: the time until which a majority has promised not to vote (thesis, section 6.4.1).
 *
 * With `RaftOptions.leaseReads`, each heartbeat asks the followers not to vote for an election timeout. While a
 * majority keeps that promise, no other leader can be elected, so `Leader` answers reads without asking its peers.
 */

import type { Configuration } from "./configuration.ts";
import type { NodeId } from "./entry.ts";
import type { RaftOptions } from "./options.ts";
import { majorityReached } from "./quorum.ts";

interface Start {
  readonly round: number;
  readonly atMs: number;
}

/**
 * Only heartbeats ask for the promise, so only their replies count. The lease is safe for two reasons:
 *
 * 1. It starts when the leader starts a round. The followers' promises start later, when they receive the heartbeat.
 * 2. It is shorter than the promises by the allowed clock drift.
 */
export class Lease {
  private readonly promiseMs: number;
  private readonly maxClockDriftMs: number;
  /** The first round that asks for promises. */
  private firstRound = 1;
  private ended: boolean;
  /** The latest rounds that asked for promises, in order. */
  private starts: Start[] = [];
  /** The latest of these rounds that each voter has acknowledged. */
  private readonly promised = new Map<NodeId, number>();
  private sinceMs: number | null = null;

  constructor({ leaseReads, electionMinMs, maxClockDriftMs }: RaftOptions) {
    this.ended = !leaseReads;
    this.promiseMs = Math.floor(electionMinMs);
    this.maxClockDriftMs = maxClockDriftMs;
  }

  /** The promise that heartbeats ask for, in milliseconds; 0 withdraws the request. */
  get requestedMs(): number {
    return this.isRequested ? this.promiseMs : 0;
  }

  /** When the lease ends; negative infinity when there is none. */
  get untilMs(): number {
    if (this.sinceMs === null) return Number.NEGATIVE_INFINITY;
    return this.sinceMs + this.promiseMs - this.maxClockDriftMs;
  }

  startRound(round: number, nowMs: number): void {
    if (!this.isRequested) return;
    this.starts.push({ round, atMs: nowMs });
    if (this.starts.length > maxRounds) this.starts.shift();
  }

  acknowledged(peer: NodeId, round: number): void {
    if (!this.isRequested || round < this.firstRound) return;
    this.promised.set(peer, Math.max(round, this.promised.get(peer) ?? 0));
  }

  /**
   * Computes the lease from the promises. Called for a new configuration too, because another majority may now elect a
   * leader.
   */
  count(configuration: Configuration, self: NodeId): void {
    const promised = (voter: NodeId): number =>
      voter === self ? Number.POSITIVE_INFINITY : (this.promised.get(voter) ?? 0);
    const round = majorityReached(configuration, promised);
    this.sinceMs = this.starts.findLast((start) => start.round <= round)?.atMs ?? null;
  }

  /** Ends the lease until `resume`, so that followers may vote for others. */
  release(): void {
    this.firstRound = Number.POSITIVE_INFINITY;
    this.sinceMs = null;
    this.starts = [];
    this.promised.clear();
  }

  /** Asks for promises again, from this round on. */
  resume(round: number): void {
    this.firstRound = round;
  }

  /** Ends the lease for the rest of the term. */
  end(): void {
    this.release();
    this.ended = true;
  }

  private get isRequested(): boolean {
    return !this.ended && this.firstRound < Number.POSITIVE_INFINITY;
  }
}

/** More rounds than can still be acknowledged within an election timeout. */
const maxRounds = 256;
