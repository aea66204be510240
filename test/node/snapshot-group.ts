/** Runs a group of drivers, each with its own disk, over a network that the test controls. */

import { Driver, type DriverHost } from "../../src/node/turn/driver.ts";
import type { PageAnswer, SnapshotPage } from "../../src/node/transport/snapshot-page.ts";
import type { SnapshotLimits } from "../../src/node/snapshot/snapshots.ts";
import { SqlSnapshots } from "../../src/node/snapshot/sql-snapshots.ts";
import type { Comparison } from "../../src/node/divergence/note.ts";
import { SqlNodeStorage } from "../../src/node/storage/sql-storage.ts";
import { Scheduler, type Task } from "../../src/node/turn/scheduler.ts";
import { simpleConfiguration } from "../../src/raft/configuration.ts";
import type { NodeId } from "../../src/raft/entry.ts";
import type { Message } from "../../src/raft/message.ts";
import { defaultOptions } from "../../src/raft/options.ts";
import type { Sql } from "../../src/support/sql/sql.ts";
import type { StateMachine } from "../../src/node/state-machine.ts";
import { MemoryBudget } from "../../src/support/memory/memory.ts";
import { NodeSql } from "../harness/node-sql.ts";
import { proposeOne } from "./propose-one.ts";
import { unlimitedCapacity } from "./unlimited-capacity.ts";
import { encode, WordList } from "./word-list.ts";

export const limits: SnapshotLimits = {
  keepEntries: 5,
  keepBytes: 100_000,
  maxEntries: 50,
  maxBytes: 1_000_000,
  maxPageBytes: 100,
  cutIdleMs: 2000,
};
const timing = { heartbeatMs: 50, electionMinMs: 150, electionMaxMs: 300 };

/** A message of the network. */
export type Event =
  | {
      readonly type: "messages";
      readonly to: NodeId;
      readonly messages: readonly Message[];
      readonly note: string | null;
    }
  | { readonly type: "part"; readonly from: NodeId; readonly to: NodeId; readonly part: SnapshotPage }
  | { readonly type: "answer"; readonly to: NodeId; readonly part: SnapshotPage; readonly answer: PageAnswer };

/** How a message is delivered. Undefined: once; `held`: when the test calls `arrive`. The sender notices the loss of a page or of its answer. */
export type Delivery = "lost" | "twice" | "held" | undefined;

export interface GroupOptions {
  readonly idleAfterMs?: number;
  readonly memory?: MemoryBudget;
  readonly learners?: readonly NodeId[];
  readonly createMachine?: (sql: Sql) => StateMachine;
}

/** A node of the group, with all of its starts. */
export class Member {
  readonly id: NodeId;
  readonly sql: NodeSql;
  driver: Driver | null = null;
  deadlineMs = Number.POSITIVE_INFINITY;
  readonly timers = new Map<Task, number>();
  readonly installed: number[] = [];
  readonly sent: boolean[] = [];
  compacted = 0;
  /** The checks that it has made as leader. */
  readonly compared: Comparison[] = [];
  /** How often it has found its state to differ. */
  diverged = 0;
  private readonly group: SnapshotGroup;

  constructor(id: NodeId, group: SnapshotGroup) {
    this.id = id;
    this.group = group;
    this.sql = new NodeSql();
    const configuration = simpleConfiguration(
      group.ids.filter((node) => !group.learners.includes(node)),
      group.learners,
    );
    this.storage().create({ group: "g", node: id, groupId: "f00d", storageId: id }, configuration);
  }

  get running(): Driver {
    if (this.driver === null) throw new Error(`${this.id} does not run`);
    return this.driver;
  }

  start(): void {
    this.timers.clear();
    const storage = this.storage();
    const stored = storage.open();
    if (stored === null) throw new Error("nothing is stored");
    const options = { ...defaultOptions, ...timing, ...this.group.idle };
    this.driver = new Driver(options, stored, this.host(storage), this.group.nowMs);
    this.driver.start(this.group.nowMs);
  }

  crash(): void {
    this.timers.clear();
    this.driver = null;
  }

  words(): string {
    return new WordList(this.sql).words().join(" ");
  }

  private storage(): SqlNodeStorage {
    return new SqlNodeStorage(this.sql, (work) => this.sql.transaction(work));
  }

  private host(storage: SqlNodeStorage): DriverHost {
    return {
      storage,
      snapshots: new SqlSnapshots(this.sql),
      limits: this.group.limits,
      memory: this.group.memory ?? new MemoryBudget(),
      machine: this.group.createMachine(this.sql),
      toSystemMs: (timeMs) => timeMs,
      configured: () => true,
      renewMachine: () => this.group.createMachine(this.sql),
      capacity: {
        ...unlimitedCapacity,
        fitsAlone: (_, receiver) => this.group.hasRoom(this.group.node(receiver)),
        snapshotRefusal: (peer) => (this.group.hasRoom(this.group.node(peer)) ? null : "no room"),
      },
      send: (to, messages) => {
        const note = this.driver?.replica.noteFor(to) ?? null;
        this.group.put({ type: "messages", to, messages, note });
      },
      sendPart: (to, part) => this.group.put({ type: "part", from: this.id, to, part }),
      arm: (deadlineMs) => void (this.deadlineMs = deadlineMs),
      scheduler: new Scheduler((task, afterMs) => {
        this.timers.set(task, this.group.nowMs + afterMs);
        return () => void this.timers.delete(task);
      }),
      roleChanged: () => {},
      abort: (error) => {
        throw error;
      },
      random: () => this.group.random(),
      replicaStorage: storage,
      replicaObserver: {
        compared: (comparison) => void this.compared.push(comparison),
        diverged: () => void (this.diverged += 1),
        rebuilt: () => {},
        digestFailed: () => {},
        skips: () => {},
      },
      observer: {
        saved: () => {},
        applied: () => {},
        committed: () => {},
        compacted: (count) => void (this.compacted += count),
        snapshotSent: (_, delivered) => void this.sent.push(delivered),
        snapshotInstalled: (index) => void this.installed.push(index),
      },
    };
  }
}

export class SnapshotGroup {
  readonly ids: readonly NodeId[];
  readonly learners: readonly NodeId[];
  readonly createMachine: (sql: Sql) => StateMachine;
  readonly limits: SnapshotLimits;
  readonly memory: MemoryBudget | undefined;
  readonly members: ReadonlyMap<NodeId, Member>;
  readonly idle: Pick<GroupOptions, "idleAfterMs">;
  nowMs = 1000;
  /** Determines the delivery of each message. */
  delivery: (event: Event) => Delivery = () => undefined;
  /** Whether a leader thinks that a node has room for a snapshot. */
  hasRoom: (member: Member) => boolean = () => true;
  /** All pages that arrived, in order. */
  readonly arrived: SnapshotPage[] = [];
  private readonly queue: Event[] = [];
  private seed = 1;

  constructor(
    ids: readonly NodeId[] = ["n1", "n2", "n3"],
    more: Partial<SnapshotLimits> = {},
    options: GroupOptions = {},
  ) {
    this.learners = options.learners ?? [];
    this.createMachine = options.createMachine ?? ((sql) => new WordList(sql));
    this.ids = ids;
    this.idle = options.idleAfterMs === undefined ? {} : { idleAfterMs: options.idleAfterMs };
    this.memory = options.memory;
    this.limits = { ...limits, ...more };
    this.members = new Map(ids.map((id) => [id, new Member(id, this)]));
    for (const member of this.members.values()) member.start();
  }

  node(id: NodeId): Member {
    const member = this.members.get(id);
    if (member === undefined) throw new Error(`no node ${id}`);
    return member;
  }

  random(): number {
    // Lehmer's generator has the same numbers in every run.
    this.seed = (this.seed * 48_271) % 0x7fff_ffff;
    return this.seed / 0x7fff_ffff;
  }

  put(event: Event): void {
    this.queue.push(event);
  }

  /** Delivers all messages, and those that follow from them. */
  deliver(): void {
    for (let event = this.queue.shift(); event !== undefined; event = this.queue.shift()) {
      const delivery = this.delivery(event);
      if (delivery === "twice") this.arrive(event);
      if (delivery === "lost") this.lose(event);
      else if (delivery !== "held") this.arrive(event);
    }
  }

  /** Advances time, runs due alarms and delivers all messages. */
  pass(ms: number): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs; this.nowMs += 5) {
      for (const member of this.members.values()) {
        if (member.deadlineMs <= this.nowMs) member.driver?.onTimer(this.nowMs);
        for (const [task, atMs] of Array.from(member.timers)) {
          if (atMs <= this.nowMs && member.timers.delete(task) && member.driver !== null) task(this.nowMs);
        }
      }
      this.deliver();
    }
  }

  /** Makes a node the leader. */
  elect(id: NodeId): void {
    const { raft } = this.node(id).running;
    for (let attempt = 0; attempt < 10 && raft.role !== "leader"; attempt += 1) {
      raft.campaign(this.nowMs, true);
      this.node(id).running.proposals.flush(this.nowMs);
      this.deliver();
    }
    if (raft.role !== "leader") throw new Error(`${id} does not lead`);
  }

  /** Proposes words at the leader, each in its own batch, and delivers them. */
  write(id: NodeId, ...texts: readonly string[]): void {
    for (const text of texts) {
      void proposeOne(this.node(id).running, encode(text), this.nowMs + 60_000, this.nowMs);
      this.deliver();
    }
  }

  arrive(event: Event): void {
    const { driver } = this.node(event.to);
    if (driver === null) return this.lose(event);
    if (event.type === "messages") {
      driver.receiveNote(event.messages[0]?.from ?? "", event.note, this.nowMs);
      driver.receive(event.messages, null, this.nowMs);
    } else if (event.type === "part") {
      this.arrived.push(event.part);
      const answer = driver.receivePart(event.part, this.nowMs);
      this.put({ type: "answer", to: event.from, part: event.part, answer });
    } else {
      driver.partAnswered(event.part, event.answer, this.nowMs);
    }
  }

  /** Reports a failed call to its caller. */
  private lose(event: Event): void {
    if (event.type === "messages") return;
    const caller = this.node(event.type === "part" ? event.from : event.to);
    caller.driver?.partAnswered(event.part, null, this.nowMs);
  }
}

/** `prefix1` to `prefix<count>`. */
export function words(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, position) => `${prefix}${position + 1}`);
}
