/** Holds all that this isolate knows of one group. */

import type { MemberSpecification } from "../../protocol/calls.ts";
import type { Position } from "./node-call.ts";

/** The members of a group at `index`, up to which the reporting node had applied the log. */
export interface GroupMembers {
  readonly members: readonly MemberSpecification[];
  readonly index: number;
  readonly generation: number;
}

/** Nodes with latencies within one such step count as equally near. */
const sameMs = 20;
/** An overloaded leader has work for longer than this, so it does not run out of work during the pause. */
const overloadPauseMs = 100;
const maxDiscoveries = 4;
const recordPauseMs = 5000;

export class GroupView {
  /** From the last response. */
  position: Position | undefined;
  /** Null if no leader was named, or the named one has failed since. */
  leader: string | null = null;
  /** Null while only the nodes in wrangler.toml are known. */
  private reported: GroupMembers | null = null;
  private readonly roundTripsMs = new Map<string, number>();
  private readonly pausedUntilMs = { reads: 0, writes: 0 };
  private recordReadAtMs = Number.NEGATIVE_INFINITY;
  /** The platform may drop a request whose client has left. Its discovery then counts until its deadline. */
  private discoveries: readonly { readonly untilMs: number }[] = [];

  /** Records the position in a response, unless a later term is known. */
  see(position: Position): void {
    const known = this.position ?? position;
    const since = position.generation - known.generation;
    // A node that a recovery has excluded may still respond, and its old group may even have a later term.
    if (since < 0 || (since === 0 && Number(position.term) < Number(known.term))) return;
    this.position = position;
    this.leader = position.leader;
  }

  /** Forgets this node as leader. Does nothing if another leader is known by now. */
  forgetLeader(node: string): void {
    if (this.leader === node) this.leader = null;
  }

  /** The nodes as the group last reported them. */
  get members(): readonly MemberSpecification[] | undefined {
    return this.reported?.members;
  }

  /** Records the members, unless later ones are known. */
  learn(members: GroupMembers): void {
    const { generation = 0, index = -1 } = this.reported ?? {};
    const isLater = members.generation > generation || (members.generation === generation && members.index >= index);
    if (isLater && members.members.length > 0) this.reported = members;
  }

  /** Starts again with the nodes in wrangler.toml, because no known member responds. */
  forgetMembers(): void {
    this.reported = null;
  }

  /** Whether a request may ask the group's record of members now. All others use what that one finds. */
  mayReadRecord(): boolean {
    if (Date.now() - this.recordReadAtMs < recordPauseMs) return false;
    this.recordReadAtMs = Date.now();
    return true;
  }

  /** Records the latency of a response that waited for nothing else. */
  responded(node: string, afterMs: number): void {
    // The object may have had to start first, so one slow response has a limited effect.
    this.roundTripsMs.set(node, ((this.roundTripsMs.get(node) ?? afterMs) + afterMs) / 2);
  }

  /** Sorts the nearest nodes first and unknown ones last. Equally near nodes have a random order. */
  nearest(members: readonly MemberSpecification[]): MemberSpecification[] {
    const distances = members.map((member) => {
      const roundTripMs = this.roundTripsMs.get(member.id) ?? Number.POSITIVE_INFINITY;
      return { member, distance: Math.floor(roundTripMs / sameMs), chance: Math.random() };
    });
    const order = distances.toSorted((one, other) =>
      one.distance === other.distance ? one.chance - other.chance : one.distance - other.distance,
    );
    return order.map(({ member }) => member);
  }

  /**
   * Records that the leader had too many requests. A refusal costs the leader time that it needs for the accepted requests,
   * and its object gets only about 1,000 requests a second. So for a moment this isolate refuses further requests itself.
   */
  overloaded(kind: "reads" | "writes"): void {
    this.pausedUntilMs[kind] = Date.now() + overloadPauseMs;
  }

  isOverloaded(kind: "reads" | "writes"): boolean {
    return Date.now() < this.pausedUntilMs[kind];
  }

  /**
   * Runs a search for the leader, unless enough are running. Each search calls all nodes. Without a leader, thousands of
   * requests would repeat that several times a second, and keep the nodes from their election. So the others pause, and then
   * see what the searches have found. No request waits for another one's calls, because these end with that request.
   */
  async discover<Found>(timeoutMs: number, search: () => Promise<Found>): Promise<Found | undefined> {
    const nowMs = Date.now();
    const running = this.discoveries.filter(({ untilMs }) => untilMs > nowMs);
    if (running.length >= maxDiscoveries) return undefined;
    const own = { untilMs: nowMs + timeoutMs };
    this.discoveries = [...running, own];
    try {
      return await search();
    } finally {
      this.discoveries = this.discoveries.filter((other) => other !== own);
    }
  }
}
