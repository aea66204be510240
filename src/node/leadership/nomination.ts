/**
 * Keeps what callers know and peers can't: whether they lose calls to this leader, and whether they reach its
 * successor.
 *
 * The leader's peers may reach a voter that the Workers in some region can't. So before the leader hands over for a
 * better placement or because of lost calls, it nominates that voter in a header of its responses, and the callers
 * probe it. A caller endorses the nominee if all probes were answered in time. It tolerates the nominee if that is at
 * least no harder to reach than the leader.
 *
 * Callers also mark a call if their previous one to this node has failed. The leader samples these marks, and is lossy
 * if 8 of its last 24 samples have one.
 */

import type { NodeId } from "../../raft/entry.ts";

const askEveryMs = 3000;
const asksPerVoter = 4;
/** How long a request for probes and an endorsement stay valid. */
const validMs = 30_000;
/**
 * The shortest time between two samples. A single failure or stall hits many calls at once, and must count only once.
 */
const sampleEveryMs = 250;
const samples = 24;
const minLosses = 8;
/**
 * How many more calls the endorsing region must lose before the leader hands over. Suppose that all nodes had a fault,
 * which has just ended. The nominee then responds well and is endorsed, and the last losses of that fault are still
 * reported afterwards.
 */
const minLaterLosses = 3;

interface Endorsement {
  readonly voter: NodeId;
  readonly atMs: number;
}

export class Nomination {
  /** The regions whose callers were asked. Each has routes of its own to a voter. */
  private readonly regions = new Map<string, { readonly askedAtMs: number; consent?: Endorsement }>();
  private lossyAskMs = Number.NEGATIVE_INFINITY;
  private lossyAsks = 0;
  private endorsement: (Endorsement & { readonly region: string; losses: number }) | null = null;
  private sampledAtMs = Number.NEGATIVE_INFINITY;
  /** The latest samples. Each is the region of its caller if that caller has lost a call, and null otherwise. */
  private losses: readonly (string | null)[] = [];

  /** Samples begin with a loss, so a healthy leader records nothing. */
  get hasLosses(): boolean {
    return this.losses.length > 0;
  }

  /** Whether callers lose a third of their calls to this node. */
  get isLossy(): boolean {
    return this.hasLosses && this.losses.filter((region) => region !== null).length >= minLosses;
  }

  /** @param isLossy see `internalHeader.lossy` */
  called(isLossy: boolean, region: string, nowMs: number): void {
    if (nowMs - this.sampledAtMs < sampleEveryMs) return;
    this.losses = [
      ...(nowMs - this.sampledAtMs < validMs ? this.losses.slice(1 - samples) : []),
      isLossy ? region : null,
    ];
    if (this.losses.every((one) => one === null)) this.losses = [];
    this.sampledAtMs = nowMs;
    if (isLossy && this.endorsement?.region === region) this.endorsement.losses += 1;
  }

  /** The voters are nominated one after another until one is endorsed, because the first may share the fault of this node. */
  nextOf(voters: readonly NodeId[], nowMs: number): NodeId | undefined {
    return this.endorsedAt(nowMs) ?? voters[Math.floor(this.lossyAsks / asksPerVoter) % voters.length];
  }

  /** Whether the next response, which goes to this region, is to name this voter. */
  ask(voter: NodeId, region: string, nowMs: number): boolean {
    const known = this.regions.get(region);
    if (this.isLossy) {
      // Only regions that lose calls are asked. Another region could endorse a voter that the affected callers reach no
      // better than this leader.
      if (!this.losses.includes(region)) return false;
      // A lossy leader asks more often, because most of its responses may be lost.
      if (this.endorsedAt(nowMs) === voter || nowMs - this.lossyAskMs < askEveryMs / 3) return false;
      this.lossyAskMs = nowMs;
      this.lossyAsks += 1;
    } else if (known !== undefined) {
      const isSettled = endorses(known.consent, voter, nowMs) && this.endorsedAt(nowMs) === voter;
      if (isSettled || nowMs - known.askedAtMs < askEveryMs) return false;
    }
    this.regions.set(region, { ...known, askedAtMs: nowMs });
    return true;
  }

  endorse(voter: NodeId, region: string, atMs: number): void {
    this.endorsement = { voter, atMs, region, losses: 0 };
    this.tolerate(voter, region, atMs);
  }

  tolerate(voter: NodeId, region: string, atMs: number): void {
    const known = this.regions.get(region);
    if (known !== undefined) known.consent = { voter, atMs };
  }

  /**
   * Whether the leadership may move to this voter. One region must have endorsed it, and each region that was asked
   * lately must tolerate it. If this leader is lossy, the endorsement and `minLaterLosses` are enough. If no region was
   * asked, the move is allowed: callers that can't be asked, such as those with a WebSocket, must not prevent it.
   */
  allows(voter: NodeId, nowMs: number): boolean {
    if (this.successorAt(nowMs) === voter) return true;
    const asked = [...this.regions.values()].filter(({ askedAtMs }) => nowMs - askedAtMs <= 2 * validMs);
    const isEndorsed = this.endorsedAt(nowMs) === voter;
    return asked.every(({ askedAtMs, consent }) => isEndorsed && endorses(consent, voter, askedAtMs));
  }

  /** The endorsed voter, if callers go on losing their calls to this node. */
  successorAt(nowMs: number): NodeId | undefined {
    return (this.endorsement?.losses ?? 0) >= minLaterLosses && this.isLossy ? this.endorsedAt(nowMs) : undefined;
  }

  private endorsedAt(nowMs: number): NodeId | undefined {
    const { endorsement } = this;
    return endorsement !== null && nowMs - endorsement.atMs < validMs ? endorsement.voter : undefined;
  }
}

function endorses(endorsement: Endorsement | undefined, voter: NodeId, atMs: number): boolean {
  return endorsement?.voter === voter && atMs - endorsement.atMs < validMs;
}
