/** Passes the requests of clients to a node's driver, and counts them. */

import type { CallOutcome, Refusal } from "../../protocol/calls.ts";
import type { CommandSequence } from "../turn/proposals.ts";
import type { Freshness } from "./call-headers.ts";
import type { Driver } from "../turn/driver.ts";
import type { GroupMembership } from "../membership/group-membership.ts";
import type { NodeMetrics } from "../metrics/node-metrics.ts";
import type { Refused } from "../refusals.ts";
import { RequestRates } from "./request-rates.ts";
import type { RoomKeeper } from "../room/room-keeper.ts";
import type { Connection } from "../streams/subscriptions.ts";

export interface ClientRequestsHost {
  readonly driver: Driver;
  readonly room: RoomKeeper;
  readonly metrics: NodeMetrics;
  readonly membership: GroupMembership;
  nowMs(): number;
}

export class ClientRequests {
  /** How often each caller may send requests. */
  readonly rates = new RequestRates();
  private readonly host: ClientRequestsHost;

  constructor(host: ClientRequestsHost) {
    this.host = host;
  }

  /** @param sequence has earlier commands that must come first */
  async proposeAll(
    commands: readonly Uint8Array[],
    timeoutMs: number,
    sequence?: CommandSequence,
  ): Promise<readonly CallOutcome[]> {
    const nowMs = this.host.nowMs();
    const outcomes = await this.host.driver.proposals.submit(commands, nowMs + timeoutMs, nowMs, sequence);
    // A write may have left a storage short of room.
    this.host.room.look();
    for (const outcome of outcomes) this.count(outcome);
    return outcomes;
  }

  async query(query: Uint8Array, { consistency, timeoutMs, bounds }: Freshness): Promise<CallOutcome> {
    const nowMs = this.host.nowMs();
    const outcome = await this.host.driver.reads.query(query, consistency, nowMs + timeoutMs, nowMs, bounds);
    if (outcome.done) this.host.metrics.readSeconds.observe((this.host.nowMs() - nowMs) / 1000);
    this.count(outcome);
    return outcome;
  }

  /** Waits until this node's state is recent enough. Returns a refusal if it is not in time. */
  async catchUpWith({ consistency, bounds, timeoutMs }: Freshness): Promise<Refused | null> {
    const nowMs = this.host.nowMs();
    const outcome = await this.host.driver.reads.query(null, consistency, nowMs + timeoutMs, nowMs, bounds);
    return outcome.done ? null : outcome;
  }

  /** Returns why this node cannot serve a subscriber, or null if it can. */
  mayServe(): Refused | null {
    const outside = this.nonMemberRefusal();
    return outside === null ? this.host.driver.mayServe() : { done: false, ...outside };
  }

  /** Serves a subscriber. Returns a function that ends this. */
  subscribe(request: Uint8Array, outlet: Connection): () => void {
    return this.host.driver.subscribe(request, outlet, this.host.nowMs());
  }

  /** Returns why this node refuses clients because it is not a member, or null for a member. */
  nonMemberRefusal(): Refusal | null {
    const { status: standing, reason } = this.host.membership.state;
    if (standing === "member") return null;
    const code = standing === "superseded" ? "fenced" : standing;
    return { code, message: reason ?? standing, ambiguous: false, members: this.host.membership.members };
  }

  /** Counts the requests that get no answer for lack of time or room. */
  private count(outcome: CallOutcome): void {
    if (outcome.done || !isRefusedForLoad(outcome.code)) return;
    this.host.metrics.requestsRefused.add({ reason: outcome.code });
  }
}

function isRefusedForLoad(code: Refused["code"]): boolean {
  return code === "overloaded" || code === "store_full";
}
