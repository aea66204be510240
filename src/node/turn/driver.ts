/** Runs one turn for each event, until the core has nothing more to do. */

import type { Consistency, CallOutcome, ReadBounds } from "../../protocol/calls.ts";
import type { StateMachine } from "../../state-machine.ts";
import type { ConfigurationChange } from "../../raft/configuration-change.ts";
import type { Configuration } from "../../raft/configuration.ts";
import { assert } from "../../raft/assert.ts";
import type { NodeId } from "../../raft/entry.ts";
import { isReply, type Message } from "../../raft/message.ts";
import type { ApplyLimit } from "../../raft/log.ts";
import type { RaftOptions } from "../../raft/options.ts";
import { Raft } from "../../raft/raft.ts";
import type { TransferOutcome } from "../../raft/transfer.ts";
import { ApplyPace } from "./apply-pace.ts";
import { Applier, type EntryId, type MachineHints } from "./applier.ts";
import type { DriverHost } from "./driver-host.ts";
import type { CommandSequence } from "./proposal-batcher.ts";
import { Preparation } from "./preparation.ts";
import { Proposals } from "./proposals.ts";
import { ReadyHandler } from "./ready-handler.ts";
import { ReadRequests } from "./read-requests.ts";
import { notLeader, type Refused } from "../refusals.ts";
import { decodeNote, emptyNote, type Skip } from "../replica/note.ts";
import { Replica } from "../replica/replica.ts";
import { RequestGate } from "./request-gate.ts";
import { Headroom } from "../room/headroom.ts";
import { Outbox } from "../transport/outbox.ts";
import { Reads } from "./reads.ts";
import type { PageAnswer, SnapshotPage } from "../snapshot/snapshot-page.ts";
import { Snapshots } from "../snapshot/snapshots.ts";
import { StateMachineTimerSource } from "./state-machine-timer-source.ts";
import type { StoredNode } from "../storage/storage.ts";
import { type Connection, Subscriptions } from "../streams/subscriptions.ts";
import type { Turns } from "./turns.ts";
import { Waiters } from "./waiters.ts";
import { ConditionWaiters } from "./condition-waiters.ts";

export type { DriverHost, DriverObserver } from "./driver-host.ts";

/** The caller asks another node, as it does after any refusal with this code. */
const divergent: Refused = {
  ...notLeader,
  message: "this node's state differs from the majority's, and is being rebuilt",
};

const emptied: Refused = { ...notLeader, message: "this node has deleted its state to make room for a snapshot" };

export class Driver {
  readonly raft: Raft;
  readonly replica: Replica;
  private readonly host: DriverHost;
  private readonly snapshots: Snapshots;
  private readonly headroom: Headroom;
  private readonly applier: Applier;
  private readonly applyPace: ApplyPace;
  private readonly preparation: Preparation;
  private readonly proposals: Proposals;
  private readonly reads: Reads;
  private readonly readRequests: ReadRequests;
  private readonly readyHandler: ReadyHandler;
  private readonly timer: StateMachineTimerSource;
  private readonly waiters: Waiters;
  private readonly conditionWaiters = new ConditionWaiters();
  private readonly subscriptions: Subscriptions;
  private readonly gate = new RequestGate(() => this.machine);
  private stopped = false;
  private readonly outbox: Outbox;
  private lastChange = "";
  private configuration: Configuration;
  /** Whether elections were last forbidden because of this node's state. */
  private wasSuspended = false;

  constructor(options: RaftOptions, stored: StoredNode, host: DriverHost, nowMs: number) {
    this.host = host;
    this.outbox = new Outbox((to, messages) => host.send(to, messages));
    this.waiters = new Waiters(stored.incarnation);
    this.subscriptions = new Subscriptions(host.machine, (work) => {
      if (!this.isInactive) this.guard(work);
    });
    this.raft = new Raft(stored.identity.node, options, stored, host.storage, () => host.random(), nowMs);
    this.snapshots = new Snapshots(host, this.raft, nowMs, {
      tables: () => this.machine.tables,
      empty: (remove, atMs) => this.replica.empty(remove, atMs),
    });
    this.timer = new StateMachineTimerSource(this.raft);
    this.applier = new Applier(
      host,
      this.waiters,
      this.timer,
      (read, atMs) => this.reads.serve(read, atMs),
      (late) => this.reads.finish(late),
      options,
    );
    const isMemoryFull = (): boolean => host.isMemoryFull?.() ?? false;
    this.reads = new Reads(
      (atMs) => this.current(atMs),
      this.raft,
      (afterMs) => host.scheduleReads(afterMs),
      isMemoryFull,
    );
    const turns: Turns = {
      areTaken: () => !this.isInactive,
      take: (atMs, event) => void this.turn(atMs, event),
      wakeGroup: (atMs) => this.wakeGroup(null, atMs),
    };
    const scheduleFlush = (afterMs: number): void => host.scheduleFlush(afterMs);
    const workOf = (command: Uint8Array): number => this.machine.workOf?.(command) ?? 0;
    this.applyPace = new ApplyPace(options.maxApplyWork, workOf, () => host.scheduleApply());
    this.preparation = new Preparation(this.raft, this.applier);
    const limits = {
      workOf,
      mustWait: (command: Uint8Array): boolean => this.machine.mustWait?.(command) ?? false,
      mustHold: (): boolean => this.reads.holdMuch,
      room: host.room,
    };
    this.proposals = new Proposals(this.raft, this.waiters, this.gate, turns, this.preparation, limits, scheduleFlush);
    this.readRequests = new ReadRequests(this.raft, this.applier, this.reads, this.waiters, this.gate, turns);
    const { raft, applier, snapshots, readRequests, subscriptions, outbox } = this;
    applier.stateIndex = stored.log.appliedIndex;
    const replica = new Replica({
      raft,
      applier,
      storage: host.replicaStorage,
      observer: host.replicaObserver,
      transaction: (work) => host.storage.transaction(work),
      suspended: (atMs) => this.suspended(atMs),
      peerIs: (peer, state, atMs) => {
        if (snapshots.peerIs(peer, state, atMs)) snapshots.rebuild(peer, applier.current(atMs).tables);
      },
    });
    this.replica = replica;
    const headroom = new Headroom(host, raft, applier, snapshots);
    this.headroom = headroom;
    const parts = { host, raft, applier, snapshots, headroom, replica, readRequests, subscriptions, outbox };
    this.readyHandler = new ReadyHandler(parts);
    this.timer.tell(host.machine);
    this.configuration = stored.configuration;
    this.turn(nowMs, () => this.configurationChanged(nowMs));
  }

  /** Called when the scheduled time has come. An earlier or later call does no harm. */
  onTimer(nowMs: number): void {
    this.turn(nowMs, () => {
      this.raft.tick(nowMs);
    });
  }

  /**
   * Receives messages from a peer. Returns this turn's replies to `answering`, which travel in the response to the
   * peer's call. All other messages are sent.
   */
  receive(messages: readonly Message[], answering: NodeId | null, nowMs: number): readonly Message[] {
    return this.turn(
      nowMs,
      () => {
        for (const message of messages) {
          // A snapshot arrives in pages, through `receivePart`. Without them this message is useless.
          if (message.type === "installSnapshot") continue;
          const admitted = message.type === "appendEntries" ? this.headroom.admit(message) : [message];
          for (const part of admitted) this.raft.step(part, nowMs);
        }
      },
      answering,
    );
  }

  /**
   * Receives the note that came with a peer's call or response (`Replica.noteFor`), before its messages.
   *
   * @param note null if there was none
   */
  receiveNote(peer: NodeId, note: string | null, nowMs: number): void {
    if (this.isInactive) return;
    // Nearly every call brings one of these, which give the core nothing to do.
    if (note === null || note === emptyNote) this.replica.heard(peer, note === null ? null : {}, nowMs);
    else this.turn(nowMs, () => this.replica.heard(peer, decodeNote(note), nowMs));
  }

  /** Records that an entry is not to be applied, even while this node is paused. */
  skip(skip: Skip, nowMs: number): void {
    this.guard(() => this.replica.skip(skip, nowMs));
    this.turn(nowMs, () => {});
  }

  /** The entry at which the state machine has thrown, if it has and the entry is known. */
  get failedEntry(): EntryId | null {
    return this.applier.applying;
  }

  /** Whether a peer has told this leader that it waits to be rebuilt. */
  isDivergent(peer: NodeId): boolean {
    return this.snapshots.isDivergent(peer);
  }

  /** Receives a page of a snapshot. */
  receivePart(part: SnapshotPage, nowMs: number): PageAnswer {
    let taken: Omit<PageAnswer, "messages"> = { result: "refused", sequence: 0, detail: "this node has stopped" };
    const take = (): void => {
      taken = this.snapshots.take(part, this.applier.machine.tables, nowMs);
    };
    const messages = this.turn(nowMs, take, part.message.from);
    return { ...taken, messages };
  }

  /** Called when a sent page was answered. The answer is null if the receiver could not be reached. */
  partAnswered(part: SnapshotPage, answer: PageAnswer | null, nowMs: number): void {
    const replies = answer && { ...answer, messages: answer.messages.filter(isReply) };
    this.turn(nowMs, () => {
      this.snapshots.answered(part, replies, nowMs);
    });
  }

  /** See `Snapshots.refusal`. */
  snapshotRefusal(peer: NodeId): string | null {
    return this.snapshots.refusal(peer);
  }

  /** Called when messages to a peer were lost. */
  unreachable(peer: NodeId, nowMs: number): void {
    this.turn(nowMs, () => {
      this.raft.reportUnreachable(peer);
    });
  }

  /**
   * Wakes a quiescent group, or one that has just started, whose leader is unknown, or could not be reached if `suspect`
   * names it (see `Raft.wake`).
   */
  wakeGroup(suspect: NodeId | null, nowMs: number): void {
    if (!this.raft.mayWake) return;
    this.turn(nowMs, () => {
      this.raft.wake(suspect, nowMs);
    });
  }

  /** Replicates a command. Resolves when it is applied or refused, or at the deadline. */
  propose(command: Uint8Array, expiresAtMs: number, nowMs: number): Promise<CallOutcome> {
    return this.proposals.propose(command, expiresAtMs, nowMs);
  }

  /**
   * Replicates commands together, each as its own entry, in their order. Returns the outcome of each.
   *
   * @param sequence has earlier commands that must come first
   */
  proposeAll(
    commands: readonly Uint8Array[],
    expiresAtMs: number,
    nowMs: number,
    sequence?: CommandSequence,
  ): Promise<readonly CallOutcome[]> {
    return this.proposals.proposeAll(commands, expiresAtMs, nowMs, sequence);
  }

  /** Replicates a membership change. Resolves when the change is in force; a joint configuration may remain. */
  change(change: ConfigurationChange, expiresAtMs: number, nowMs: number): Promise<CallOutcome> {
    return this.proposals.replicate(() => this.raft.proposeChange(change, nowMs), expiresAtMs, nowMs);
  }

  /** Replicates an empty entry. Resolves when a majority knows what was committed before it. */
  confirm(expiresAtMs: number, nowMs: number): Promise<CallOutcome> {
    return this.proposals.replicate(() => this.raft.proposeNoop(nowMs), expiresAtMs, nowMs);
  }

  /** Starts a transfer of leadership. The state of `raft` shows how it ends. */
  transfer(target: NodeId, nowMs: number): TransferOutcome {
    let outcome: TransferOutcome = "not_leader";
    this.turn(nowMs, () => {
      outcome = this.raft.transferLeadership(target, nowMs);
    });
    return outcome;
  }

  /** Resolves to the first value that `look` finds after this or a later turn, or to undefined at the deadline. */
  waitUntil<Found>(look: () => Found | undefined, untilMs: number, nowMs: number): Promise<Found | undefined> {
    // No later turn could find the value or end the wait.
    if (this.isInactive) return Promise.resolve(look());
    const found = this.conditionWaiters.waitUntil(look, untilMs);
    this.turn(nowMs, () => {});
    return found;
  }

  /** Takes this node out of its group until its next start. It still answers stale reads. */
  pause(): void {
    this.applier.isPaused = true;
  }

  get machine(): MachineHints {
    return this.applier.machine;
  }

  /** See `Applier.current`. */
  current(nowMs: number): StateMachine {
    return this.guard(() => this.applier.current(nowMs));
  }

  /** How many calls with reads or writes this node has accepted. */
  get acceptedRequests(): number {
    return this.gate.accepted;
  }

  /** The number of subscribers. */
  get subscribers(): number {
    return this.subscriptions.count;
  }

  /** Whether subscribers have pending messages that are sent as time passes. */
  get hasPendingMessages(): boolean {
    return this.subscriptions.hasPendingMessages;
  }

  /** Returns why this node cannot serve a subscriber now, or null if it can. */
  mayServe(): Refused | null {
    if (this.replica.isSuspended) return this.stateRefusal;
    return this.isInactive ? notLeader : this.subscriptions.refusal;
  }

  /** Serves a subscriber, from the present state on. Returns a function that ends this. Call `mayServe` first. */
  subscribe(request: Uint8Array, outlet: Connection, nowMs: number): () => void {
    this.guard(() => {
      this.applier.applyDeferred(nowMs);
      // A new subscriber must not be notified of what was applied before.
      this.publish();
    });
    assert(this.mayServe() === null, "this node cannot serve subscribers");
    const leave = this.subscriptions.open(request, outlet);
    this.arm();
    return leave;
  }

  /** Called regularly while there are subscribers, whose state machine may act on the time. */
  tickSubscribers(nowMs: number): void {
    this.turn(nowMs, () => {});
  }

  /**
   * Called when the host has learned that this node is no longer a member, which the configuration here does not show.
   */
  membershipEnded(nowMs: number): void {
    this.turn(nowMs, () => {
      this.configurationChanged(nowMs);
      // Reads that wait for a proof of leadership would wait in vain: the leader no longer answers this node.
      this.waiters.refuseReads();
    });
  }

  /** Postpones this node's elections, or ends the postponement. */
  postponeElections(postponed: boolean, nowMs: number): void {
    this.turn(nowMs, () => {
      this.raft.postponeElections(postponed, nowMs);
    });
  }

  /** Stops this node for good, because its storage is about to become another node's. */
  stop(nowMs: number): void {
    this.current(nowMs);
    this.host.arm(Number.POSITIVE_INFINITY);
    this.stopped = true;
    this.waiters.expire(Number.POSITIVE_INFINITY);
    this.reads.stop(notLeader);
    this.conditionWaiters.look(Number.POSITIVE_INFINITY);
    this.proposals.stop();
    this.subscriptions.breakOff();
  }

  /** Proposes the collected commands. */
  flush(nowMs: number): void {
    this.turn(nowMs, () => this.proposals.waited(nowMs));
    if (this.applier.isDue(nowMs)) this.turn(nowMs, () => this.applier.applyDeferred(nowMs));
    else this.applier.ensureApplied(nowMs);
  }

  /** Applies further committed entries. */
  applyNext(nowMs: number): void {
    this.applyPace.resume();
    this.turn(nowMs, () => {});
  }

  /** Continues the long reads. */
  proceed(nowMs: number): void {
    if (!this.stopped) this.reads.proceed(nowMs);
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
    bounds: ReadBounds = {},
  ): Promise<CallOutcome> {
    if (this.stopped) return Promise.resolve(notLeader);
    if (this.replica.isSuspended) return Promise.resolve(this.stateRefusal);
    // If the read has to wait, the disk works in the meantime.
    if (consistency === "stale") this.current(nowMs);
    return this.readRequests.answer({ query, expiresAtMs }, consistency, nowMs, bounds);
  }

  private turn(nowMs: number, input: () => void, answering: NodeId | null = null): readonly Message[] {
    if (this.isInactive) return [];
    this.gate.passed(nowMs);
    return this.guard(() => {
      input();
      this.replica.turn(nowMs);
      this.timer.propose(() => this.applier.current(nowMs), this.preparation, nowMs, this.host.room);
      this.proposals.proposeDue(nowMs);
      const countOf: ApplyLimit = (entries) => this.applyPace.countOf(entries);
      for (let ready = this.raft.ready(nowMs, countOf); ready !== null; ready = this.raft.ready(nowMs, countOf)) {
        this.readyHandler.perform(ready, nowMs);
        const isRebuilt = this.wasSuspended && !this.replica.isSuspended;
        if (this.configuration !== this.raft.configuration || isRebuilt) this.configurationChanged(nowMs);
      }
      this.applyPace.turnEnded(this.raft.log.hasWork);
      this.notifySubscribers(nowMs);
      this.timer.tell(this.applier.machine);
      // Compaction must not delete an entry that is not applied yet.
      if (!this.applier.isBehind) this.snapshots.cleanUp(nowMs);
      this.observeChange();
      for (const context of this.waiters.expire(nowMs)) this.raft.cancelRead(context);
      this.conditionWaiters.look(nowMs);
      this.proposals.ensureProposed();
      const answer = this.outbox.dispatch(answering);
      this.arm();
      return answer;
    });
  }

  /** Why a suspended node serves nothing. */
  private get stateRefusal(): Refused {
    return this.replica.isDivergent ? divergent : emptied;
  }

  private get isInactive(): boolean {
    return this.stopped || this.applier.isPaused;
  }

  private guard<Result>(work: () => Result): Result {
    try {
      return work();
    } catch (error) {
      this.host.abort(error);
      throw error;
    }
  }

  private configurationChanged(nowMs: number): void {
    this.configuration = this.raft.configuration;
    const belongs = this.host.configured(this.configuration);
    this.wasSuspended = this.replica.isSuspended;
    this.raft.forbidElections(!belongs || this.wasSuspended, nowMs);
    // From now on this node no longer learns what its group does.
    if (!belongs) this.subscriptions.breakOff();
  }

  /** Nothing of this node's state may reach a caller or a peer any more. */
  private suspended(nowMs: number): void {
    this.configurationChanged(nowMs);
    this.snapshots.endSending();
    this.subscriptions.breakOff();
    this.waiters.refuseReads();
    for (const context of this.waiters.expire(Number.POSITIVE_INFINITY)) this.raft.cancelRead(context);
    this.reads.stop(this.stateRefusal);
    this.proposals.stop();
  }

  private notifySubscribers(nowMs: number): void {
    this.publish();
    this.subscriptions.tick(nowMs, this.raft.isInTouch(nowMs));
  }

  private publish(): void {
    const machine = this.applier.takeUnpublished();
    if (machine !== null) this.subscriptions.published(machine);
  }

  /** Sets the alarm for the earliest deadline. */
  private arm(): void {
    const { raft, waiters, conditionWaiters, subscriptions } = this;
    raft.setCheckInterval(subscriptions.checkEveryMs);
    this.host.arm(Math.min(raft.deadlineMs, waiters.deadlineMs, conditionWaiters.deadlineMs, subscriptions.deadlineMs));
  }

  private observeChange(): void {
    const { role, term, leader } = this.raft;
    const change = `${role} ${term} ${leader}`;
    if (change === this.lastChange) return;
    this.lastChange = change;
    // Waiting reads belong to the former role, term or leader.
    this.waiters.refuseReads();
    this.host.observer.roleChanged({ role, term, leader });
  }
}
