/** A node with its disk, clock and alarm, and its present instance. */

import type { JoinRequest } from "../../../src/node/protocol/membership.ts";
import { firstGroupId, newIdentity } from "../../../src/node/storage/identity.ts";
import type { CallAnswer } from "../../../src/node/transport/transport.ts";
import { KeyValueMachine } from "../../../src/store/machine/machine.ts";
import { simpleConfiguration } from "../../../src/raft/configuration.ts";
import type { Entry, HardState, NodeId } from "../../../src/raft/entry.ts";
import type { StateMachine } from "../../../src/node/state-machine.ts";
import type { Cells } from "./disk/cells.ts";
import type { DurableImage } from "./disk/durable-image.ts";
import { type DiskEngine, firstOf, type Founding } from "./disk/engine.ts";
import { MemoryEngine } from "./disk/memory-engine.ts";
import { SqliteEngine } from "./disk/sqlite-engine.ts";
import { emptyRecord } from "./disk/write-record.ts";
import { Instance } from "./instance.ts";
import { NodeAlarm } from "./node-alarm.ts";
import type { Reply } from "./network.ts";
import { NodeClock } from "./node-clock.ts";
import type { Setup } from "./setup.ts";
import type { WatchConnection } from "./store/watch-connection.ts";
import { RegisterMachine } from "./store/register-store.ts";
import { TimedMachine } from "./store/timed-machine.ts";
import { WatchedMachine } from "./store/watched-machine.ts";

/** The delay before a failed handler is called again (Durable Objects docs, "Alarms"). */
const alarmRetryMs = 2000;

/** An instance's handler for a call. */
export type Receive = (instance: Instance, answer: (reply: Reply) => void) => void;

export class SimulatedNode {
  readonly id: NodeId;
  readonly setup: Setup;
  /** The durable state. */
  image: DurableImage;
  engine: DiskEngine;
  /** The storages that this node has durably known. */
  knownPeers: Set<NodeId>;
  /** How much newer the version of its code is than the one under test. */
  newer = 0;
  private founding: Founding;
  readonly clock: NodeClock;
  readonly alarm: NodeAlarm;
  /** Null while no instance runs. The next event that reaches the node starts one. */
  instance: Instance | null = null;
  /** The connections of watchers. */
  readonly connections = new Set<WatchConnection>();
  /** The reason for its last crash. */
  lastCrash = "";
  /** Writes take this many times as long as usual. */
  private diskSlowness = 1;
  /** No event reaches the node before this time. */
  private availableAtMs = 0;
  /** Events for the node wait until this time. */
  private pausedUntilMs = 0;
  /** The number of steps until the instance crashes. */
  private stepsLeft = Number.POSITIVE_INFINITY;
  private downtimeMs = 0;
  private readonly peers: ReadonlyMap<NodeId, SimulatedNode>;

  constructor(id: NodeId, setup: Setup, peers: ReadonlyMap<NodeId, SimulatedNode>) {
    this.id = id;
    this.setup = setup;
    this.peers = peers;
    const image = setup.checks.images.get(id);
    if (image === undefined) throw new Error(`${id} is not in the group`);
    this.image = image;
    const { world, random, settings } = setup;
    const { skewMs, driftRate } = settings.clocks;
    const rate = 1 + random.nodes.between(-driftRate, driftRate);
    this.clock = new NodeClock(world, random.nodes.between(-skewMs, skewMs), rate);
    this.alarm = new NodeAlarm(world, this.clock, random.alarms, settings.alarms, () => this.fireAlarm());
    this.founding = this.firstFounding();
    this.engine = this.makeEngine();
    this.knownPeers = new Set();
  }

  /** The present storage. */
  get storageId(): string {
    return this.founding.identity.storageId;
  }

  get isDown(): boolean {
    return this.setup.world.nowMs < this.availableAtMs;
  }

  /** Fills the disk before the first start. */
  prepare(hardState: HardState, entries: readonly Entry[]): void {
    const { storage } = this.engine.open();
    storage.transaction(() => {
      storage.saveHardState(hardState);
      storage.saveEntries(entries);
    });
    for (const record of [emptyRecord(), { ...emptyRecord(), hardState, entries }]) {
      this.engine.flushed();
      this.setup.checks.flush(this.id, this.image, record);
    }
  }

  /**
   * Delivers an event to the node, possibly after a pause, and starts an instance if none runs. The node may be down.
   */
  deliver(event: (instance: Instance) => void, lost: () => void): void {
    const { world, random } = this.setup;
    if (this.isDown) {
      lost();
    } else if (world.nowMs < this.pausedUntilMs) {
      world.at(this.pausedUntilMs + random.nodes.next(), () => this.deliver(event, lost));
    } else {
      event(this.resume());
    }
  }

  /** Sends bytes from an instance to a peer. `receive` handles them there. */
  call({ site }: Instance, to: NodeId, receive: Receive, settle: (answer: CallAnswer | Reply) => void): void {
    const peer = this.peers.get(to);
    if (peer === undefined) throw new Error(`${to} is not in the group`);
    const arrive = (answer: (reply: Reply) => void, lost: () => void): void => {
      peer.deliver((instance) => receive(instance, answer), lost);
    };
    this.setup.network.call(site, to, { arrive }, settle);
  }

  /** Ends the instance and loses all pending writes but the first `kept`. */
  crash(reason: string, downtimeMs = this.downtimeMs, kept = this.drawKept()): void {
    const { world } = this.setup;
    this.note(() => `crashes ${reason}; down for ${Math.round(downtimeMs)} ms, ${kept} more writes are durable`);
    this.lastCrash = reason;
    this.stepsLeft = Number.POSITIVE_INFINITY;
    const outlive = kept === Number.POSITIVE_INFINITY && this.instance?.unflushedCount === 0;
    if (outlive) this.keepConnections();
    else this.loseConnections();
    this.end(kept);
    this.alarm.crashed(outlive);
    this.availableAtMs = Math.max(this.availableAtMs, world.nowMs + downtimeMs);
  }

  /** Deletes the storage. The next event starts a node that its peers do not know. */
  wipe(): void {
    this.note(() => "loses its storage");
    this.crash("and loses its storage");
    this.found(this.foundingAnew());
  }

  /** Deletes the storage, and prepares the node for membership. */
  join({ groupId, first, storageIds }: JoinRequest): Instance {
    this.note(() => "begins anew, to join the group");
    this.loseConnections();
    this.end(0);
    this.alarm.clear();
    const identity = newIdentity({ group: "default", node: this.id }, groupId, () => this.setup.random.nodes.next());
    const configuration = simpleConfiguration(first.voters, first.learners);
    this.found({ identity, configuration, joined: true, storageIds, retirement: null });
    return this.resume();
  }

  /** Restarts the node with code of another version. */
  speak(newer: number): void {
    this.newer = newer;
    this.crash(`for a deploy of version +${newer}`, 0, Number.POSITIVE_INFINITY);
  }

  /**
   * Starts a new instance at the next event, while the old one does not know yet that it has lost its storage. The old
   * one
   * still receives responses to its calls (Durable Objects docs, "Known issues", "Global uniqueness").
   */
  replace(site = this.id): void {
    if (this.instance !== null) this.instance.site = site;
    this.note(() => "is replaced, and its old instance goes on without a disk");
    this.stepsLeft = Number.POSITIVE_INFINITY;
    this.loseConnections();
    this.instance?.detach();
    this.instance = null;
    this.engine.crash(this.image);
  }

  /** Crashes the node in some turn, after this many steps of writing and sending. */
  crashAfterSteps(steps: number, downtimeMs: number): void {
    this.stepsLeft = steps;
    this.downtimeMs = downtimeMs;
  }

  /** Counts a step of a turn. Returns true if the node must crash there. */
  takeStep(): boolean {
    this.stepsLeft -= 1;
    return this.stepsLeft < 0;
  }

  pause(forMs: number): void {
    this.pausedUntilMs = this.setup.world.nowMs + forMs;
  }

  /** Slows the disk down by this factor. */
  slowDown(times: number): void {
    this.diskSlowness = times;
  }

  /** Ends all faults of the machine itself. */
  recover(): void {
    this.availableAtMs = 0;
    this.pausedUntilMs = 0;
    this.diskSlowness = 1;
    this.stepsLeft = Number.POSITIVE_INFINITY;
    this.alarm.bePunctual();
    const { instance, setup } = this;
    const { world, settings } = setup;
    if ((instance?.flushesForMs ?? 0) <= settings.options.electionMaxMs) return;
    world.after(settings.options.electionMaxMs, () => instance?.finishWrites());
  }

  drawFlushMs(): number {
    const { random, settings } = this.setup;
    const { flushMs, slowRate } = settings.disk;
    const slowness = random.disks.chance(slowRate) ? 10 * this.diskSlowness : this.diskSlowness;
    return random.disks.exponential(flushMs * slowness);
  }

  note(what: () => string): void {
    const { world } = this.setup;
    if (world.trace !== null) world.note(this.id, what());
  }

  private end(kept: number): void {
    const { instance } = this;
    const held = instance?.heldCount ?? 0;
    const leaving = held === 0 ? 0 : this.setup.random.gates.below(held + 1);
    instance?.crash(kept, leaving);
    const left = held - (instance?.heldCount ?? 0);
    if (left > 0 && left < held) this.setup.world.count("crash between messages");
    this.instance = null;
    this.engine.crash(this.image);
    // The preparation for membership is lost with the rest.
    if (this.founding.joined && !this.engine.exists) this.found(this.foundingAnew());
  }

  private found(founding: Founding): void {
    this.engine.close();
    this.founding = founding;
    this.knownPeers = new Set(Object.keys(founding.storageIds));
    this.image = this.setup.checks.images.renew(this.id, founding.identity.storageId);
    this.engine = this.makeEngine();
  }

  /** As the Durable Object does, the only voter of a new group first checks whether the group exists. */
  private foundingAnew(): Founding {
    const { settings, tampering } = this.setup;
    const founding = this.firstFounding();
    const exists = [...this.peers.values()].some((peer) => peer !== this && peer.image.lastIndex > 0);
    if (settings.voters.length > 1 || settings.voters[0] !== this.id || !exists) return founding;
    if (tampering.foundsBlindly === true) return founding;
    const reason = "another node holds the log of this group";
    return { ...founding, retirement: { standing: "fenced", reason, leader: null, members: [] } };
  }

  private firstFounding(): Founding {
    const { settings, random } = this.setup;
    const configuration = simpleConfiguration(settings.voters, settings.learners);
    return firstOf(
      newIdentity({ group: "default", node: this.id }, firstGroupId("default", configuration), () =>
        random.nodes.next(),
      ),
      configuration,
    );
  }

  private resume(): Instance {
    if (this.instance !== null) return this.instance;
    this.note(() => `starts with ${this.image.lastIndex} entries, ${this.image.appliedIndex} applied`);
    const instance = new Instance(this);
    this.instance = instance;
    instance.start();
    for (const connection of this.connections) connection.resume(instance);
    return instance;
  }

  private loseConnections(): void {
    for (const connection of this.connections) connection.lost();
  }

  /** Evicts the node from memory without a message to its watchers. */
  private keepConnections(): void {
    for (const connection of this.connections) connection.evicted();
  }

  private fireAlarm(): number | null {
    const { world } = this.setup;
    if (this.isDown) return this.availableAtMs;
    if (world.nowMs < this.pausedUntilMs) return this.pausedUntilMs;
    return this.resume().alarm() ? null : world.nowMs + alarmRetryMs;
  }

  private drawKept(): number {
    return this.setup.random.disks.below((this.instance?.unflushedCount ?? 0) + 1);
  }

  private makeEngine(): DiskEngine {
    const { settings } = this.setup;
    const makeRegisters = (cells: Cells): StateMachine => {
      const registers = new RegisterMachine(cells);
      const machine = settings.timers ? new TimedMachine(registers, cells) : registers;
      return settings.search === null ? machine : new WatchedMachine(machine, () => registers.revision);
    };
    return settings.storage === "memory"
      ? new MemoryEngine(this.founding, makeRegisters)
      : new SqliteEngine(this.founding, (sql) => new KeyValueMachine(sql, settings.store?.options));
  }
}
