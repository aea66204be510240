/**
 * Answers reads: waits until the state is recent enough, and then reads it in steps.
 *
 * `ReadRequests` does the first half. A linearizable read waits for the proof that its leader still led after the read
 * had arrived, which the core gets from a majority (ReadIndex). A stale read is served from this node's state, unless
 * the caller has set a maximum age or a minimum index.
 *
 * `ReadSteps` does the second half. A long query would block the node and its heartbeats, so the state machine reads it
 * in steps, and other events run in between.
 */

import { type CallOutcome, type Consistency, largeAnswerBytes, type ReadBounds } from "../protocol/calls.ts";
import type { Raft } from "../../raft/raft.ts";
import type { Ready } from "../../raft/ready.ts";
import type { HostedMachine, LateAnswer } from "../contract/internal.ts";
import { MemoryBudget, type Share } from "../../support/memory/memory.ts";
import {
  behindTimeout,
  failedRead,
  futureIndex,
  lostResult,
  noMemory,
  notLeader,
  readTimeout,
  type Refused,
  slowRead,
  tooManyReads,
} from "../base/refusals.ts";
import { type RequestGate, tooManyRequests } from "./admission.ts";
import type { Applier, ApplierDriver } from "./applier.ts";
import type { Scheduler } from "./scheduler.ts";
import type { LateResult, Waiting } from "./waiters.ts";
import { wallTimeMs } from "./wall-time.ts";

/** A read whose state is recent enough. */
export interface Read extends Waiting {
  /** Null if the caller only waits for the state. */
  readonly query: Uint8Array | null;
}

type Request = Omit<Read, "settle">;
type WaitingRead = Read & { readonly minIndex: number; readonly askedAtMs: number };

export interface ReadsDriver extends Pick<ApplierDriver, "raft" | "waiters" | "turn"> {
  readonly isActive: boolean;
  readonly gate: RequestGate;
  readonly applier: Applier;
  readonly readSteps: ReadSteps;
  /** Why this node answers no reads at all; null if it does. */
  readonly readRefusal: Refused | null;
  current(nowMs: number): unknown;
  wakeGroup(suspect: null, nowMs: number): void;
}

export class ReadRequests {
  private readonly driver: ReadsDriver;
  /** Reads that wait for the proof that their leader still led. */
  private readonly unconfirmed: Map<number, WaitingRead>;
  /** Reads that wait until this node has applied their `minIndex`. */
  private readonly behind: Map<number, WaitingRead>;
  /** When the newest confirmed read arrived. The state contains everything that was committed by then. */
  private freshAtMs = Number.NEGATIVE_INFINITY;

  constructor(driver: ReadsDriver) {
    this.driver = driver;
    this.unconfirmed = driver.waiters.readList(readTimeout);
    this.behind = driver.waiters.readList(behindTimeout);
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
    driver.applier.holdTime.readArrived(nowMs);
    // Apply the unapplied commands now. If the read then has to wait, the disk works in the meantime.
    if (consistency === "stale") driver.current(nowMs);
    const request = { query, expiresAtMs };
    const isBehind = driver.raft.log.appliedIndex < minIndex;
    if (!driver.isActive) {
      const isEnough = consistency === "stale" && maxStalenessMs === Number.POSITIVE_INFINITY && !isBehind;
      return isEnough ? this.serve(request, nowMs) : Promise.resolve(notLeader);
    }
    if (consistency === "stale" && driver.raft.clocks.latestMs(nowMs) - this.freshAtMs <= maxStalenessMs) {
      return isBehind ? this.waitForIndex(request, minIndex, nowMs) : this.serve(request, nowMs);
    }
    return this.waitForLeader(request, minIndex, nowMs);
  }

  /**
   * Settles `waiting` once a majority has confirmed that this node was still the leader at the time of this call. Call
   * it before or within a turn.
   */
  afterProof(waiting: Waiting, nowMs: number): void {
    const { raft, waiters } = this.driver;
    const context = waiters.addRead(this.unconfirmed, { ...waiting, query: null, minIndex: 0, askedAtMs: nowMs });
    if (!raft.readIndex(context, nowMs)) this.refuseUnconfirmed();
  }

  /**
   * Serves the reads that the core has confirmed: this node has applied all that was committed anywhere when they arrived. No
   * caller can have seen a higher index, so a higher `minIndex` is refused.
   */
  confirmed({ reads }: Ready, nowMs: number): void {
    for (const { context } of reads) {
      const read = this.unconfirmed.get(context);
      if (read === undefined) continue;
      this.unconfirmed.delete(context);
      const { appliedIndex, lastIndex } = this.driver.raft.log;
      const awaitsLog = appliedIndex < lastIndex && this.driver.applier.machine.readsAwaitLog === true;
      if (read.minIndex > appliedIndex) read.settle(futureIndex);
      else if (awaitsLog) this.behind.set(context, { ...read, minIndex: lastIndex });
      else this.driver.readSteps.serve(read, nowMs);
      this.freshAtMs = Math.max(this.freshAtMs, read.askedAtMs);
    }
  }

  /** Serves the reads that only waited for an index up to this one. */
  reached(appliedIndex: number, nowMs: number): void {
    for (const [context, read] of this.behind) {
      if (read.minIndex <= appliedIndex && this.behind.delete(context)) this.driver.readSteps.serve(read, nowMs);
    }
  }

  /** Refuses the reads that wait for a proof of leadership, after a change of role, term or leader. */
  refuseUnconfirmed(): void {
    for (const read of this.unconfirmed.values()) read.settle(notLeader);
    this.unconfirmed.clear();
  }

  private serve(request: Request, nowMs: number): Promise<CallOutcome> {
    return new Promise((settle) => this.driver.readSteps.serve({ ...request, settle }, nowMs));
  }

  private waitForIndex(request: Request, minIndex: number, nowMs: number): Promise<CallOutcome> {
    const { raft, waiters } = this.driver;
    return new Promise((settle) => {
      const context = waiters.addRead(this.behind, { ...request, minIndex, askedAtMs: nowMs, settle });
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
      const context = waiters.addRead(this.unconfirmed, { ...request, minIndex, askedAtMs: nowMs, settle });
      this.driver.turn(nowMs, () => {
        if (!raft.readIndex(context, nowMs)) this.refuseUnconfirmed();
      });
      // The read round is under way. The disk works in the meantime, and not when the answer arrives.
      if (applier.isBehind) this.driver.turn(nowMs, () => applier.applyDeferred(nowMs));
    });
    gate.reads.accept(outcome, nowMs);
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

interface StartedRead {
  readonly read: Read;
  /** Null before the first step, and after the state that it read was deleted. */
  steps: Steps | null;
  machine: HostedMachine | null;
  /** The index of the state that it reads. */
  index: number;
  /** How often it had to begin again, because its state was deleted. */
  restarts: number;
  readonly startedAtMs: number;
  /** The memory of what it has read. Null until it has turned out to be large. */
  share: Share | null;
}

type Steps = Iterator<unknown, Uint8Array | Promise<LateAnswer> | null, void>;
type Step = IteratorResult<unknown, Uint8Array | null>;

/** The most long reads whose steps alternate. Others wait until one of them ends. */
const maxRunning = 4;
/** The most reads that are not finished. Beyond it, further ones are refused. */
const maxReads = 256;
/** How many reads may take a long first step, or have a large answer, without other events in between. */
const maxFirstSteps = 4;
/** A read takes twice as many steps at once after each third of its time, so that it ends in time on a busy node. */
const hurries = 3;
/** The most steps that a read takes at once, if its state is also deleted again and again. */
const maxHurriedSteps = 16;

/** An answer of this size counts as a long step. */
const longAnswerBytes = 256 * 1024;

/** How long to wait before the next look whether answers were sent. */
const memoryPauseMs = 10;

/** The most bytes that unfinished results of commands hold, before the last one. */
const maxRetainedBytes = 16 * 1024 * 1024;

const noResult = new Uint8Array(0);

export class ReadSteps {
  private readonly current: (nowMs: number) => HostedMachine;
  private readonly raft: Pick<Raft, "log" | "clusterTime" | "configuration">;
  private readonly scheduler: Scheduler;
  private readonly memory: MemoryBudget;
  private running: StartedRead[] = [];
  private waiting: StartedRead[] = [];
  /** Reads that the state machine finishes by itself. */
  private readonly parked = new Set<StartedRead>();
  /** Reads without a first step. Most reads need no other, so they go before the long ones. */
  private fresh: Read[] = [];
  /**
   * Long results of applied commands. They go before reads, because they delay a compaction, and their commands have
   * already taken effect.
   */
  private results: LateResult[] = [];
  private readonly resultShare: Share;
  private firstSteps = 0;

  /** @param current see `Applier.current` */
  constructor(
    current: (nowMs: number) => HostedMachine,
    raft: Pick<Raft, "log" | "clusterTime" | "configuration">,
    scheduler: Scheduler,
    memory = new MemoryBudget(),
  ) {
    this.current = current;
    this.raft = raft;
    this.scheduler = scheduler;
    this.memory = memory;
    this.resultShare = memory.share("answers");
  }

  /** Answers a read from the present state, at once if that is quick. */
  serve(read: Read, nowMs: number): void {
    const { query, settle } = read;
    if (query === null) return settle({ done: true, result: noResult, index: this.raft.log.appliedIndex });
    if (this.running.length + this.waiting.length + this.fresh.length >= maxReads) return settle(tooManyReads);
    if (this.firstSteps < maxFirstSteps) this.begin(read, nowMs);
    else this.fresh.push(read);
    this.ensureProgress();
  }

  /** Whether unfinished results of commands hold so much memory that there must not be many more. */
  get holdMuch(): boolean {
    const { memory, resultShare } = this;
    if (resultShare.bytes < largeAnswerBytes) return false;
    const othersBytes = memory.usedBytes("answers") - resultShare.bytes;
    return resultShare.bytes >= maxRetainedBytes || othersBytes >= memory.allowedBytes("answers");
  }

  /** Reads the result of a command that has taken effect, so it is never refused. */
  finish(late: LateResult): void {
    this.results.push(late);
    this.countResults();
    this.ensureProgress();
  }

  /** Continues one read by one step. */
  private readonly proceed = (nowMs: number): void => {
    // This applies the unapplied commands, which may add reads that have waited for them. A stopped node has no reads,
    // and must not touch its state.
    if (!this.isIdle) this.current(nowMs);
    this.firstSteps = 0;
    this.expire(nowMs);
    if (this.mayContinueResult) this.continueResult();
    else if (this.fresh.length > 0) this.beginNext(nowMs);
    else this.continueNext(nowMs);
    for (const { share } of this.running) share?.hold(share.bytes);
    this.countResults();
    // Reads make way when they end, and also when they time out.
    while (this.running.length < maxRunning) {
      const at = this.waiting.findIndex((started) => this.mayContinue(started));
      if (at === -1) break;
      this.running.push(...this.waiting.splice(at, 1));
    }
    this.ensureProgress();
  };

  stop(refusal: Refused): void {
    const reads = [...this.fresh, ...[...this.running, ...this.waiting, ...this.parked].map(({ read }) => read)];
    for (const { share } of [...this.running, ...this.parked]) share?.release();
    this.parked.clear();
    [this.fresh, this.running, this.waiting] = [[], [], []];
    for (const { settle } of reads) settle(refusal);
    for (const { settle } of this.results) settle(lostResult);
    this.results = [];
    this.countResults();
  }

  private countResults(): void {
    this.resultShare.hold(this.results.reduce((sum, { steps }) => sum + (steps.heldBytes ?? 0), 0));
  }

  private continueResult(): void {
    const [late] = this.results;
    if (late === undefined) return;
    const { steps, index, settle } = late;
    try {
      const { done, value } = steps.next();
      if (done !== true) return;
      settle({ done: true, result: value, index });
    } catch {
      settle(lostResult);
    }
    this.results.shift();
  }

  private beginNext(nowMs: number): void {
    while (this.firstSteps === 0) {
      const read = this.fresh.shift();
      if (read === undefined) return;
      this.begin(read, nowMs);
    }
  }

  private continueNext(nowMs: number): void {
    const at = this.running.findIndex((started) => this.mayContinue(started));
    const [next] = at === -1 ? [] : this.running.splice(at, 1);
    if (next === undefined) return;
    for (let steps = stepsAtOnce(next, nowMs); steps > 0 && this.mayContinue(next); steps -= 1) {
      if (this.step(next, nowMs)) return;
    }
    this.requeue(next);
  }

  /** A large read that has to wait holds nothing: it begins again. */
  private requeue(started: StartedRead): void {
    const mayRun = this.running.length < maxRunning && (started.steps !== null || this.mayContinue(started));
    if (!mayRun && started.share !== null) {
      started.steps = null;
      started.share.release();
    }
    (mayRun ? this.running : this.waiting).push(started);
  }

  /** Small reads never wait for memory. The oldest large one of the isolate does not either, so some memory always returns. */
  private mayContinue({ share }: StartedRead): boolean {
    return share === null || !this.isMemoryFull || share.isOldest;
  }

  /** A result holds its memory already. While memory is full, it lets reads go first. */
  private get mayContinueResult(): boolean {
    return this.results.length > 0 && (!this.isMemoryFull || this.fresh.length === 0);
  }

  private get isMemoryFull(): boolean {
    return this.memory.load("answers") >= 1;
  }

  private begin(read: Read, nowMs: number): void {
    const started: StartedRead = {
      read,
      steps: null,
      machine: null,
      index: 0,
      restarts: 0,
      startedAtMs: nowMs,
      share: null,
    };
    if (this.step(started, nowMs)) return;
    this.firstSteps += 1;
    this.requeue(started);
  }

  private readonly toWallMs = (timeMs: number): number => wallTimeMs(this.raft.configuration, timeMs);

  /** Returns whether the read needs no further step. */
  private step(started: StartedRead, nowMs: number): boolean {
    const { query, settle } = started.read;
    const machine = this.current(nowMs);
    try {
      // The tables of a former state machine have the rows of another state.
      if (started.steps === null || started.machine !== machine) {
        machine.useWallTime?.(this.toWallMs);
        started.steps = stepsOf(machine, query ?? noResult, this.raft.clusterTime.read(nowMs));
        started.machine = machine;
        started.index = this.raft.log.appliedIndex;
      }
      const next = started.steps.next();
      if (next.done !== true || !(next.value instanceof Promise)) return this.take(started, next as Step);
      void this.park(started, next.value);
    } catch (error) {
      settle(failedRead(error));
      started.share?.release();
    }
    return true;
  }

  /** Returns whether the read has ended with this step. */
  private take(started: StartedRead, { done, value }: Step): boolean {
    const bytes = done === true ? (value?.length ?? 0) : typeof value === "number" ? value : 0;
    if (!this.mayHold(started, bytes)) started.steps = null;
    if (done !== true || started.steps === null) return false;
    if (value === null) {
      started.steps = null;
      started.restarts += 1;
      return false;
    }
    // Others come in between, and this answer can be sent.
    if (value.length >= longAnswerBytes) this.firstSteps += 1;
    started.read.settle({ done: true, result: value, index: started.index });
    started.share?.release();
    return true;
  }

  private async park(started: StartedRead, answer: Promise<LateAnswer>): Promise<void> {
    this.parked.add(started);
    const [outcome] = await Promise.allSettled([answer]);
    if (!this.parked.delete(started)) return;
    if (outcome.status === "rejected") {
      started.share?.release();
      return started.read.settle(failedRead(outcome.reason));
    }
    started.index = Math.max(started.index, outcome.value.index);
    if (!this.take(started, { done: true, value: outcome.value.result })) this.requeue(started);
    this.ensureProgress();
  }

  /** Only its steps show that a read is large. If memory is full at that time, the read must drop what it has. */
  private mayHold(started: StartedRead, bytes: number): boolean {
    if (started.share === null) {
      if (bytes < largeAnswerBytes) return true;
      started.share = this.memory.share("answers");
      if (this.isMemoryFull) return false;
    }
    started.share.hold(bytes);
    return true;
  }

  private expire(nowMs: number): void {
    const isOver = ({ expiresAtMs }: Read): boolean => expiresAtMs <= nowMs;
    const isStartedOver = ({ read }: StartedRead): boolean => isOver(read);
    const slow = this.running.filter(isStartedOver);
    const [late, unbegun] = [this.waiting.filter(isStartedOver), this.fresh.filter(isOver)];
    if (slow.length + late.length + unbegun.length === 0) return;
    for (const started of slow) {
      started.read.settle(this.mayContinue(started) ? slowRead : noMemory);
      started.share?.release();
    }
    // Another attempt would wait as long, unless it waits for memory.
    for (const { read, share } of late) read.settle(share === null ? tooManyReads : noMemory);
    for (const { settle } of unbegun) settle(tooManyReads);
    this.fresh = this.fresh.filter((read) => !isOver(read));
    this.running = this.running.filter(({ read }) => !isOver(read));
    this.waiting = this.waiting.filter(({ read }) => !isOver(read));
  }

  private ensureProgress(): void {
    if (this.isIdle) return;
    const hasWork = this.fresh.length + this.results.length > 0 || this.running.some((one) => this.mayContinue(one));
    this.scheduler.after(hasWork ? 0 : memoryPauseMs, this.proceed);
  }

  private get isIdle(): boolean {
    return this.running.length + this.waiting.length + this.fresh.length + this.results.length === 0;
  }
}

function stepsAtOnce({ read, restarts, startedAtMs }: StartedRead, nowMs: number): number {
  const usedTime = (nowMs - startedAtMs) / (read.expiresAtMs - startedAtMs);
  return Math.min(2 ** (restarts + Math.floor(usedTime * hurries)), maxHurriedSteps);
}

/** A state machine without steps does everything in the first one. */
function stepsOf(machine: HostedMachine, query: Uint8Array, timeMs: number): Steps {
  const whole = (): Uint8Array | Promise<LateAnswer> => machine.queryOrWait?.(query) ?? machine.query(query, timeMs);
  return machine.queryInSteps?.(query, timeMs) ?? { next: () => ({ done: true, value: whole() }) };
}
