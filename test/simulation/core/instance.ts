/**
 * An instance of a node from its start to its crash: the real driver, transport, timer and clock in a simulated host.
 */

import type { Refused } from "../../../src/node/base/refusals.ts";
import { Scheduler, type Task } from "../../../src/node/turn/scheduler.ts";
import type { CallOutcome } from "../../../src/node/protocol/calls.ts";
import type { StateMachine } from "../../../src/node/state-machine.ts";
import { AlarmTimer, MonotonicClock } from "../../../src/node/base/timers.ts";
import { Driver, type DriverHost } from "../../../src/node/turn/driver.ts";
import type { MembershipStorage } from "../../../src/node/membership/membership-storage.ts";
import type { SnapshotStore } from "../../../src/node/snapshot/snapshot-store.ts";
import type { StoredNode } from "../../../src/node/storage/storage.ts";
import { SparePeers, Transport } from "../../../src/node/transport/transport.ts";
import { members } from "../../../src/raft/configuration.ts";
import type { NodeId } from "../../../src/raft/entry.ts";
import { unlimitedCapacity } from "../../node/unlimited-capacity.ts";
import type { Watched } from "./check/checks.ts";
import type { Correspondence } from "./correspondence.ts";
import { SimulatedCrash } from "./crash.ts";
import type { OpenedNode } from "./disk/engine.ts";
import { intercept, recordingStorage } from "./disk/recording-storage.ts";
import { emptyRecord, type WriteRecord } from "./disk/write-record.ts";
import { DurabilityGate, type OutputGate } from "./output-gate.ts";
import { decisionRules, newestRules } from "../../../src/store/model/rules.ts";
import { PlaceInGroup } from "./place-in-group.ts";
import { Punctuality } from "./check/punctuality.ts";
import type { SimulatedNode } from "./simulated-node.ts";
import { Violation } from "../../../src/tools/lab/checks/violation.ts";
import { DigestMachine } from "./store/digest-machine.ts";

/** How long the events take at most that are queued before a timer of 0 ms. */
const lateMs = 1;
/** Nodes apply entries in steps of different lengths. Most of them stop at some of the multiples of this number. */
const contentEvery = 16;

export class Instance {
  alive = true;
  /** The name in the trace. */
  site: string;
  readonly stored: StoredNode;
  readonly gate: OutputGate;
  readonly watched: Watched;
  private readonly node: SimulatedNode;
  private readonly opened: OpenedNode;
  private readonly durability = new DurabilityGate();
  private readonly clock: MonotonicClock;
  private readonly timer: AlarmTimer;
  private readonly transport: Transport;
  private readonly spares = new SparePeers(() => this.running?.raft ?? null);
  private readonly unflushed: WriteRecord[] = [];
  private lastFlushAtMs = 0;
  private detached = false;
  private running: Driver | null = null;
  private inGroup: PlaceInGroup | null = null;
  private isQuiescent = false;
  private readonly punctuality: Punctuality;
  private readonly scheduler = new Scheduler((task, afterMs) => this.setTimer(task, afterMs));
  private machine: StateMachine | null = null;

  constructor(node: SimulatedNode) {
    this.node = node;
    this.site = node.id;
    const { image, setup } = node;
    this.punctuality = new Punctuality(setup.checks, node.id);
    this.gate = setup.tampering.gate?.(this.durability) ?? this.durability;
    this.clock = new MonotonicClock(() => node.clock.readMs());
    this.timer = new AlarmTimer(node.alarm, this.clock);
    this.transport = new Transport({
      call: (to, messages) => this.correspondence.call(to, messages),
      receive: (messages) => this.enter((driver) => void driver.receive(messages, null, this.nowMs)),
      scheduler: this.scheduler,
      isSpare: (peer) => this.spares.includes(peer, this.nowMs),
      waited: (messages) => this.spares.waited(messages, this.nowMs),
      unreachable: (peer) => this.enter((driver) => driver.unreachable(peer, this.nowMs)),
      observe: () => node.setup.world.expectPromises(),
    });
    const opened = node.engine.open();
    this.stored = opened.stored;
    const { appliedIndex, lastIndex: writtenIndex } = opened.stored.log;
    const { incarnation, identity } = opened.stored;
    const life = `${node.id} (storage ${identity.storageId}, incarnation ${incarnation})`;
    const { term } = opened.stored.hardState;
    const indexes = { writtenIndex, term, commitIndex: appliedIndex, appliedIndex, ledTerm: 0 };
    this.watched = { node: node.id, life, image, gate: this.durability, ...indexes };
    this.opened = opened;
    this.wrote(emptyRecord());
  }

  /** Starts the driver. */
  start(): void {
    const { stored, node } = this;
    try {
      this.inGroup = new PlaceInGroup(this, node, this.watchedMembership());
      const { nowMs } = this;
      const driver = new Driver(node.setup.settings.options, stored, this.makeHost(), nowMs);
      driver.start(nowMs);
      this.running = driver;
      // All nodes run the same code, but the operator may not have raised the format yet.
      const isRaised = node.setup.world.nowMs >= (node.setup.settings.store?.raisedAtMs ?? 0);
      this.running.raft.commonRules = Math.min(this.machine?.rules ?? 0, isRaised ? newestRules : decisionRules);
      this.inGroup.begin(this.running);
      this.isQuiescent = this.running.raft.quiescent;
      this.observe();
    } catch (error) {
      // The driver has read its disk before its first turn.
      if (this.alive) this.abort(error);
      else this.caught(error);
    }
  }

  /** The membership; null if the instance ended before it was read. */
  get place(): PlaceInGroup | null {
    return this.inGroup;
  }

  get nowMs(): number {
    return this.clock.nowMs();
  }

  /** The driver; null if the instance ended before it was created. */
  get driver(): Driver | null {
    return this.running;
  }

  /** The next timer of the state machine; null if there is none. */
  get timerMs(): number | null {
    return this.machine?.nextTimerMs?.() ?? null;
  }

  /** Runs an event in this instance. Returns whether it completed. */
  enter(work: (driver: Driver) => void): boolean {
    if (!this.alive || this.running === null) return false;
    this.node.setup.world.expectPromises();
    try {
      work(this.running);
    } catch (error) {
      this.caught(error);
    }
    return this.alive;
  }

  /** Writes outside of a turn, where no driver ends the instance at a crash. Returns whether the instance is still alive. */
  write(work: () => void): boolean {
    try {
      work();
    } catch (error) {
      this.abort(error);
    }
    return this.alive;
  }

  /** Handles the alarm. */
  alarm(): boolean {
    return this.enter((driver) => {
      this.timer.fired();
      driver.onTimer(this.nowMs);
    });
  }

  /** Calls an asynchronous method of the driver. Its response leaves when the output gate opens. */
  ask(
    request: (driver: Driver) => Promise<CallOutcome>,
    answer: (outcome: CallOutcome, leader: NodeId | null) => void,
  ): void {
    this.enter((driver) => {
      this.catchUp();
      const outside = this.inGroup?.outsider() ?? null;
      if (outside !== null) {
        this.gate.output(() => answer({ done: false, ...outside }, null));
        return;
      }
      this.inGroup?.inquire(driver);
      request(driver).then(
        (outcome) => this.settled(outcome, answer),
        (error: unknown) => this.caught(error),
      );
    });
  }

  /** The reason why no subscriber can be served; null if one can. */
  mayServe(): Refused | null {
    const outside = this.inGroup?.outsider() ?? null;
    return outside === null ? (this.running?.mayServe() ?? null) : { done: false, ...outside };
  }

  /** Ends the instance. The first `kept` of the pending transactions become durable. */
  crash(kept: number, leaving: number): void {
    this.alive = false;
    this.durability.close(leaving);
    for (let count = Math.min(kept, this.unflushed.length); count > 0; count -= 1) this.flush();
    this.unflushed.length = 0;
  }

  /** Detaches the storage. The instance ends when it next uses it. */
  detach(): void {
    this.detached = true;
    this.durability.close();
    this.unflushed.length = 0;
  }

  /**
   * The whole store has the same tables on all nodes that have applied the same index. In the middle of a turn, the
   * core's
   * applied index includes entries that are not written yet.
   */
  compareContent(appliedIndex = this.running?.raft.log.appliedIndex): void {
    const { checks } = this.node.setup;
    if (checks.store === null || appliedIndex === undefined) return;
    const held = this.opened.content();
    // The only voter applies entries before they are durable, and may lose them.
    this.durability.fact(() => checks.committedLog.holds(this.node.id, appliedIndex, held));
  }

  /** The number of messages and responses that wait for a write. */
  get heldCount(): number {
    return this.durability.waiting;
  }

  get unflushedCount(): number {
    return this.unflushed.length;
  }

  private makeHost(): DriverHost {
    const { storage, machine } = this.opened;
    const { tampering, random, settings } = this.node.setup;
    let current = emptyRecord();
    const recorder = recordingStorage(storage, {
      step: (what) => this.step(what),
      read: () => this.touchDisk(),
      began: (record) => {
        current = record;
      },
      wrote: (record) => this.wrote(record),
    });
    const watchMachine = (inner: StateMachine, digest: number): StateMachine => {
      this.machine = inner;
      const digests = new DigestMachine(inner, digest, {
        applied: (command) => {
          current.applied.push(command);
          this.step("after a command");
        },
        queried: () => this.touchDisk(),
        foreseen: () => this.node.setup.world.count("result foreseen"),
      });
      return tampering.machine?.(digests) ?? digests;
    };
    return {
      storage: tampering.storage?.(recorder) ?? recorder,
      snapshots: this.watchedSnapshots(() => current.restored?.index ?? 0),
      limits: settings.limits,
      machine: watchMachine(machine, this.watched.image.digest),
      renewMachine: () => {
        const { committedLog } = this.node.setup.checks;
        return watchMachine(this.opened.renewMachine(), committedLog.digestAt(current.restored?.index ?? 0));
      },
      sendPart: (to, part) => this.correspondence.sendPart(to, part),
      send: (to, messages) => {
        if (!this.detached) this.step("before sending");
        this.transport.send(to, messages);
      },
      arm: (deadlineMs) => this.endTurn(deadlineMs),
      capacity: unlimitedCapacity,
      toSystemMs: (timeMs) => this.clock.toSystemMs(timeMs),
      scheduler: this.scheduler,
      roleChanged: ({ role, term, leader }) => this.node.note(() => `${role} in term ${term}, leader ${leader}`),
      configured: (configuration) => {
        this.transport.configured(members(configuration));
        return this.inGroup?.configured(configuration) ?? true;
      },
      abort: (error) => this.abort(error),
      random: () => random.nodes.next(),
      replicaObserver: {
        compared: ({ check, agreed, different }) => {
          const { world } = this.node.setup;
          if (agreed !== null) world.count("states compared");
          if (different.length === 0) return;
          world.fail(
            new Violation("equal states", `${different.join(", ")} said to differ after entry ${check.index}`),
          );
        },
        diverged: (index) => {
          this.node.setup.world.fail(new Violation("equal states", `${this.node.id} gives up its state at ${index}`));
        },
        rebuilt: () => {},
        digestFailed: (error) => this.caught(error),
        skips: () => {},
      },
      observer: {
        saved: () => {},
        applied: () => {},
        committed: () => {},
        compacted: () => this.node.setup.world.count("log compacted"),
        snapshotSent: (_, delivered) => {
          this.node.setup.world.count(delivered ? "snapshot delivered" : "snapshot interrupted");
        },
        snapshotInstalled: (index) => {
          this.node.note(() => `installs the state at ${index}`);
          this.node.setup.world.count("snapshot installed");
        },
      },
    };
  }

  private endTurn(deadlineMs: number): void {
    // A caller may continue after its instance has ended. Its errors are ignored.
    if (!this.alive) return;
    this.timer.arm(deadlineMs);
    this.observe();
    // The disk of another instance proves nothing about the knowledge of this one.
    if (this.running === null || this.detached) return;
    this.punctuality.turned(this.running.raft, this.timerMs, this.nowMs);
  }

  private observe(): void {
    const { checks, world } = this.node.setup;
    if (this.running === null) return;
    const { raft } = this.running;
    checks.observe(this.watched, raft, world.nowMs);
    if (raft.quiescent === this.isQuiescent) return;
    this.isQuiescent = raft.quiescent;
    world.count(raft.quiescent ? "node at rest" : "node woken");
  }

  /** Does the work of an overdue alarm, as the Durable Object does at each request. */
  catchUp(): void {
    const { running } = this;
    if (running !== null && this.nowMs >= running.raft.deadlineMs) running.onTimer(this.nowMs);
  }

  private get correspondence(): Correspondence {
    if (this.inGroup === null) throw new Error("the instance has not started");
    return this.inGroup.correspondence;
  }

  /** Writes in transactions of their own. The node may crash between them. */
  private watchedMembership(): MembershipStorage {
    const { membership, storage } = this.opened;
    const write = (what: () => void): void => {
      this.step("before the membership");
      storage.transaction(what);
      this.wrote(emptyRecord());
      this.step("after the membership");
    };
    const watched: Partial<MembershipStorage> = {
      saveAdmitted: () => write(() => membership.saveAdmitted()),
      saveAbsentIndex: (index) => write(() => membership.saveAbsentIndex(index)),
      saveRetirement: (retirement) => write(() => membership.saveRetirement(retirement)),
      savePeer: (id, storageId) => {
        write(() => membership.savePeer(id, storageId));
        this.durability.fact(() => void this.node.knownPeers.add(id));
      },
      forgetPeer: (id) => write(() => membership.forgetPeer(id)),
    };
    return intercept(membership, watched);
  }

  /** A timer fires early by any amount, and a very short one also late. */
  private setTimer(task: Task, afterMs: number): () => void {
    const { world, random } = this.node.setup;
    let isCanceled = false;
    world.after(random.nodes.between(0, Math.max(afterMs, lateMs)), () => {
      if (!isCanceled) this.enter(() => task(this.nowMs));
    });
    return () => void (isCanceled = true);
  }

  private settled(outcome: CallOutcome, answer: (outcome: CallOutcome, leader: NodeId | null) => void): void {
    this.node.setup.world.expectPromises();
    if (!this.alive || this.running === null) return;
    const { leader } = this.running.raft;
    try {
      this.gate.output(() => answer(outcome, leader));
    } catch (error) {
      this.node.setup.world.fail(error);
    }
  }

  /** The snapshots on the disk. A sent or installed state must be equal on all nodes. */
  private watchedSnapshots(restoredIndex: () => number): SnapshotStore {
    const { snapshots, content } = this.opened;
    const { committedLog } = this.node.setup.checks;
    const watched: Partial<SnapshotStore> = {
      openCut: (id, peer, snapshot, tables) => {
        snapshots.openCut(id, peer, snapshot, tables);
        const held = content();
        // The only voter applies entries before they are durable, and may lose them.
        this.durability.fact(() => committedLog.holds(this.node.id, snapshot.index, held));
      },
      installStaging: () => {
        snapshots.installStaging();
        committedLog.holds(this.node.id, restoredIndex(), content());
      },
    };
    return intercept(snapshots, watched, (what) => this.step(`before ${what} of a snapshot`));
  }

  private wrote(record: WriteRecord): void {
    this.unflushed.push(record);
    const { entries, restored } = record;
    this.watched.writtenIndex = entries.at(-1)?.index ?? restored?.index ?? this.watched.writtenIndex;
    this.durability.wrote();
    this.observe();
    const { appliedIndex } = record;
    if (appliedIndex !== null && appliedIndex % contentEvery === 0) this.compareContent(appliedIndex);
    const { world } = this.node.setup;
    this.lastFlushAtMs = Math.max(this.lastFlushAtMs, world.nowMs + this.node.drawFlushMs());
    world.at(this.lastFlushAtMs, () => {
      if (this.alive && !this.detached && this.unflushed[0] === record) this.flush();
    });
  }

  /** Completes all writes that a slow disk has delayed. */
  finishWrites(): void {
    if (this.detached) return;
    while (this.alive && this.unflushed.length > 0) this.flush();
    this.lastFlushAtMs = 0;
  }

  /** The remaining time until the last write is durable. */
  get flushesForMs(): number {
    return this.lastFlushAtMs - this.node.setup.world.nowMs;
  }

  private flush(): void {
    const record = this.unflushed.shift();
    if (record === undefined) throw new Error("nothing to flush");
    const { checks } = this.node.setup;
    const { node, image } = this.watched;
    this.node.engine.flushed();
    checks.flush(node, image, record);
    this.durability.flushed();
    checks.flushed(node, image);
  }

  /** Counts a step of a turn. Throws at the step at which the instance must crash. */
  step(what: string): void {
    this.touchDisk();
    if (this.node.takeStep()) throw new SimulatedCrash(what);
  }

  private touchDisk(): void {
    if (!this.alive) throw new SimulatedCrash("after its end");
    if (this.detached) throw new SimulatedCrash("because its storage is another's");
  }

  private abort(error: unknown): void {
    if (!(error instanceof SimulatedCrash)) this.node.setup.world.fail(error);
    else if (this.detached) this.alive = false;
    else if (this.alive) this.node.crash(error.message);
  }

  /** Handles an error that an event in this instance has thrown. */
  caught(error: unknown): void {
    if (!(error instanceof SimulatedCrash)) this.node.setup.world.fail(error);
  }
}
