/**
 * Sends other nodes empty frames, whose identities show lost storages, removals and recoveries.
 *
 * Raft sends no messages that would tell a node that it no longer belongs to its group. It may have been removed while
 * it was away, its storage may be a new one after a loss, or another survivor may have recovered the group without it.
 *
 * A frame names the group and both storages. A receiver that knows better refuses it with the reason, and
 * `FrameValidator` then retires this node. So a frame without messages serves as a probe, and this class decides when
 * to send one. Besides its members, it asks the recorded nodes: all that have ever joined the group (`MemberRecord`).
 */

import type { NodeStatus } from "../protocol/calls.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { Raft } from "../../raft/raft.ts";
import type { Timers } from "../base/timers.ts";
import type { Peers } from "../transport/peers.ts";
import type { Driver } from "../turn/driver.ts";
import { type CallAnswer, isAnswered } from "../transport/transport.ts";
import type { GroupMembership } from "./group-membership.ts";
import { generationOf } from "../storage/identity.ts";
import { maxPostponementMs, type VisitOptions } from "./member-record.ts";

export interface PeerProbesHost {
  readonly driver: Driver;
  readonly membership: GroupMembership;
  nowMs(): number;
  readonly peers: Pick<Peers, "probe">;
  readonly environment: {
    readonly timers: Timers;
    askStatus?(peer: NodeId): Promise<NodeStatus | null>;
    /** Wakes the group by a call to the node that has reported `status`. */
    wake?(status: NodeStatus): Promise<unknown>;
    /** Rejects if a recorded node does not respond. */
    visitRecorded?(visit: (status: NodeStatus) => Promise<void>, options: VisitOptions): Promise<void>;
  };
}

export class PeerProbes {
  private readonly host: PeerProbesHost;
  private readonly removalCheck = new RemovalCheck();
  private readonly learnerCheck = new RemovalCheck();
  /** Members that are being asked for their storage. */
  private readonly peersBeingAsked = new Set<NodeId>();
  /** Infinite while a search runs. */
  private nextSearchMs = Number.NEGATIVE_INFINITY;
  /** Since when this node has campaigned in vain, and when it searches next. */
  private leaderless: { readonly sinceMs: number; searchMs: number } | null = null;

  constructor(host: PeerProbesHost) {
    this.host = host;
  }

  /**
   * Asks the other members whether this node was removed, if it may have missed that.
   *
   * @param isStaleRead whether the present call is a stale read. A quiescent leader that has kept its term asks only
   * then. Any other call wakes it, and the replies to its heartbeats then reveal a removal
   */
  checkRemoval(isStaleRead: boolean): void {
    const { driver, membership } = this.host;
    const staysQuiescent = isStaleRead && driver.raft.clusterTime.isResumable;
    if (!this.isDue(this.removalCheck, staysQuiescent)) return;
    const members = membership.members.map(({ id }) => id);
    this.ask(this.removalCheck, members);
  }

  /**
   * Called for a quorum read, which reaches only voters. A learner may be the only node that knows of a recovery or a
   * deletion, so it is probed.
   */
  checkLearners(): void {
    if (this.isDue(this.learnerCheck, true)) this.ask(this.learnerCheck, this.host.driver.raft.configuration.learners);
  }

  /**
   * Postpones the elections and first votes of a node without a log, until every other member has answered or failed.
   * Several nodes may have lost their storage, and together they would form an empty group. A member that has the log
   * refuses a node that it knows by another storage, and that node stops participating. In a new group the answers
   * arrive before the first election.
   *
   * If the `MemberRecord` lists other nodes, the group has begun before. So the node waits for their answers without a
   * time limit.
   */
  async learnStoragesBeforeElections(): Promise<void> {
    const { driver, membership } = this.host;
    const { peersWithUnknownStorage, startIndex, members, first } = membership;
    const isEmpty = (): boolean => driver.raft.log.lastIndex <= startIndex && membership.status === "member";
    // The single voter of the first group of a name has asked the recorded nodes before it was created.
    const hasAsked = first.voters.length === 1 && startIndex === 0;
    if (!isEmpty() || (hasAsked && members.length === 1)) return;
    const postpone = (is: boolean, nowMs: number) => driver.turn(nowMs, () => driver.raft.postponeElections(is, nowMs));
    postpone(true, this.host.nowMs());
    const silence = Promise.withResolvers<void>();
    const cancel = this.host.environment.timers.start(silence.resolve, maxPostponementMs);
    const asked = peersWithUnknownStorage.map(async (id) => {
      if ((await this.askForStorage(id)).result !== "refused" || !isEmpty()) return;
      const status = await this.host.environment.askStatus?.(id).catch(() => null);
      if (status?.standing === "member" && status.log.lastIndex > 0) this.yieldTo(status);
    });
    let recorded = hasAsked ? Promise.resolve(true) : this.askAllRecorded();
    await Promise.race([Promise.all([...asked, recorded]), silence.promise]);
    cancel();
    while (driver.isActive && isEmpty() && !(await recorded)) {
      await new Promise<void>((resolve) => void this.host.environment.timers.start(resolve, maxPostponementMs));
      recorded = this.askAllRecorded();
    }
    postpone(false, this.host.nowMs());
  }

  /**
   * Asks the other members for their storages. Called as soon as there is a leader. A node that only heard from the
   * leader could not distinguish a member that has lost its storage from the former one of the same name.
   */
  learnStorages(): void {
    for (const id of this.host.membership.peersWithUnknownStorage) {
      if (!this.peersBeingAsked.has(id)) void this.askForStorage(id);
    }
  }

  /**
   * Called when a call to a peer has failed. While the majority was away, an operator may have made that peer the
   * survivor of a forced recovery. This leader has to search for the recovered group itself: the nodes that have joined
   * it since send no notices of the recovery while they are idle, and no client calls them as long as this leader
   * responds.
   */
  async searchForRecovery(): Promise<void> {
    const { driver, membership, environment, peers } = this.host;
    if (!driver.isActive || driver.raft.leadership === null || this.host.nowMs() < this.nextSearchMs) return;
    this.nextSearchMs = Number.POSITIVE_INFINITY;
    const visit = async ({ id, groupId }: NodeStatus): Promise<void> => {
      if (driver.isActive && groupId !== membership.identity.groupId) await peers.probe(id);
    };
    // Members get frames anyway. Further calls to those that hang would hold the slots that the majority needs.
    const except = [...driver.raft.leadership.peers.keys()];
    await Promise.allSettled([environment.visitRecorded?.(visit, { except })]);
    this.nextSearchMs = this.host.nowMs() + searchPauseMs;
  }

  /**
   * Called at each alarm. The peers of a node that was away may all have been replaced, and need not know what became of it. So a node
   * whose elections fail for long asks the recorded nodes. Otherwise it would campaign for good.
   */
  async searchForGroup(): Promise<void> {
    const { driver, membership, environment } = this.host;
    const { leader, quiescent, isVoter, log } = driver.raft;
    const nowMs = this.host.nowMs();
    if (leader !== null || quiescent || !isVoter || membership.status !== "member") this.leaderless = null;
    else this.leaderless ??= { sinceMs: nowMs, searchMs: nowMs + searchPauseMs };
    if (!driver.isActive || this.leaderless === null || nowMs < this.leaderless.searchMs) return;
    const pauseMs = Math.min(searchPauseMs + pauseShare * (nowMs - this.leaderless.sinceMs), maxSearchPauseMs);
    this.leaderless.searchMs = nowMs + pauseMs;
    // Its peers are asked too, because their names may belong to new nodes, which refuse its frames.
    const isEmpty = log.lastIndex <= membership.startIndex;
    await Promise.allSettled([environment.visitRecorded?.((status) => this.rejoin(status), { isEmpty })]);
  }

  /** Learns of a removal or a recovery, or wakes the group, whose leader then sends the missing entries. */
  private async rejoin(status: NodeStatus): Promise<void> {
    const { driver, membership, environment } = this.host;
    const isOwnGroup = status.groupId === membership.identity.groupId;
    if (isOwnGroup && status.log.appliedIndex <= driver.raft.log.appliedIndex) return;
    await this.askRecorded(status);
    if (isOwnGroup && driver.isActive && membership.status === "member") await environment.wake?.(status);
  }

  private isDue(check: RemovalCheck, evenAsLeader: boolean): boolean {
    const { driver, membership } = this.host;
    return membership.status === "member" && check.isDue(driver.raft, this.host.nowMs(), evenAsLeader);
  }

  private ask(check: RemovalCheck, members: readonly NodeId[]): void {
    for (const id of members.filter((member) => member !== this.host.driver.raft.id)) {
      check.asked();
      void this.host.peers.probe(id).then((answer) => check.ended(isAnswered(answer) ? this.host.nowMs() : null));
    }
  }

  /** Returns whether all recorded nodes have responded. */
  private async askAllRecorded(): Promise<boolean> {
    const visited = this.host.environment.visitRecorded?.((member) => this.askRecorded(member), { isEmpty: true });
    const [{ status }] = await Promise.allSettled([visited]);
    return status === "fulfilled";
  }

  /** After a change of `RAFT_MEMBERS`, the newly listed nodes would otherwise found a second, empty group. */
  private yieldTo({ id, groupId, leader, members }: NodeStatus): void {
    const { driver, membership } = this.host;
    const ownId = membership.identity.groupId;
    const hasOtherFounders = groupId !== ownId && generationOf(groupId) === 0 && generationOf(ownId) === 0;
    if (!hasOtherFounders || !driver.isActive || driver.raft.log.lastIndex > 0 || membership.status !== "member") {
      return;
    }
    const reason = `${id} already has this group, which began with another RAFT_MEMBERS`;
    membership.retire({ standing: "fenced", reason, leader, members });
  }

  /** A member that has joined later refuses the frame if it knows this node by another storage, or belongs to a later group. */
  private async askRecorded(status: NodeStatus): Promise<void> {
    const { id, groupId, leader, members } = status;
    const { driver, membership } = this.host;
    if (!driver.isActive) return;
    this.yieldTo(status);
    if (groupId !== membership.identity.groupId || members.some((member) => member.id === driver.raft.id)) {
      await this.host.peers.probe(id);
    } else {
      const reason = `the group has removed this node, according to ${id}`;
      membership.retire({ standing: "removed", reason, leader, members });
    }
  }

  private async askForStorage(peer: NodeId): Promise<CallAnswer> {
    this.peersBeingAsked.add(peer);
    const answer = await this.host.peers.probe(peer);
    this.peersBeingAsked.delete(peer);
    return answer;
  }
}

/** A search costs a call to the record, and one to each node in it that is no member. */
const searchPauseMs = 10_000;
/** Without a leader, the pause grows by this share of the time since the first failed election. */
const pauseShare = 1 / 8;
const maxSearchPauseMs = 600_000;

/**
 * A voter that missed its removal starts an election, and the leader's refusal notifies it. A learner and a quiescent
 * node start none. Without this check they would consider themselves members for good, and serve stale reads from an
 * outdated state.
 */
export class RemovalCheck {
  private lastMs = Number.NEGATIVE_INFINITY;
  /** The number of unanswered requests. While there are any, no peer is asked again, however many clients call. */
  private underWay = 0;

  /** Whether to ask now. Called when a client calls this node. */
  isDue({ role, isVoter, quiescent, lastContactMs, timing }: Raft, nowMs: number, evenAsLeader = false): boolean {
    if (this.underWay > 0 || (role !== "follower" && !evenAsLeader) || (isVoter && !quiescent)) return false;
    const silentSinceMs = lastContactMs ?? Number.NEGATIVE_INFINITY;
    return nowMs - silentSinceMs > timing.electionMaxMs && nowMs - this.lastMs >= inquiryEveryMs;
  }

  asked(): void {
    this.underWay += 1;
  }

  /** @param answeredAtMs when the peer answered; null if it did not */
  ended(answeredAtMs: number | null): void {
    this.underWay -= 1;
    this.lastMs = Math.max(this.lastMs, answeredAtMs ?? Number.NEGATIVE_INFINITY);
  }
}

/**
 * The shortest time between two such checks. Clients that only read stale states must not keep a quiescent group in
 * memory.
 */
const inquiryEveryMs = 60_000;
