/**
 * Simulates a whole group in memory, with a manual clock and messages that can be held, lost, repeated and reordered.
 */

import assert from "node:assert/strict";
import { members, type Configuration } from "../../src/raft/configuration.ts";
import type { Proposal } from "../../src/raft/core.ts";
import type { Entry, HardState, NodeId } from "../../src/raft/entry.ts";
import type { Message } from "../../src/raft/message.ts";
import type { RaftOptions } from "../../src/raft/options.ts";
import { group, names, textOf } from "./build.ts";
import { TestNode } from "./test-node.ts";
import { Network } from "../../src/tools/lab/engine/network.ts";
import { randomOf } from "../../src/tools/lab/engine/random.ts";

export interface ClusterSettings {
  readonly voters?: number;
  readonly learners?: number;
  /** Nodes `s1` and on that are not members yet. They know only the group's first configuration. */
  readonly spares?: number;
  readonly options?: Partial<RaftOptions>;
  /** The options of single nodes. */
  readonly optionsOf?: Readonly<Record<NodeId, Partial<RaftOptions>>>;
  /** The stored state from which nodes start. */
  readonly logs?: Readonly<Record<NodeId, readonly Entry[]>>;
  readonly hardStates?: Readonly<Record<NodeId, HardState>>;
  readonly seed?: number;
  /** The position of each election timeout in its range, from 0 to 1; drawn from the seed by default. */
  readonly random?: () => number;
  /** Whether commands like `timer 5000` set timers for that cluster time. */
  readonly timers?: boolean;
}

export class Cluster extends Network<TestNode> {
  readonly configuration: Configuration;
  /** All messages that were sent, lost or not. */
  readonly history: Message[] = [];
  /** Selects the messages that are lost when they are sent. */
  lose: (message: Message) => boolean = () => false;
  readonly random: () => number;
  /** The results of snapshot transfers, which a host reports to its node. */
  private reports: { readonly from: NodeId; readonly to: NodeId; readonly delivered: boolean }[] = [];

  constructor(settings: ClusterSettings = {}) {
    super();
    const { voters = 3, learners = 0, spares = 0, options = {}, optionsOf = {}, logs = {}, hardStates = {} } = settings;
    this.configuration = group(voters, learners);
    this.random = settings.random ?? randomOf(settings.seed ?? 1);
    for (const id of [...members(this.configuration), ...names("s", spares)]) {
      const node = new TestNode({
        id,
        configuration: this.configuration,
        options: { ...options, ...optionsOf[id] },
        random: this.random,
        timers: settings.timers ?? false,
        ...(logs[id] === undefined ? {} : { log: logs[id] }),
        ...(hardStates[id] === undefined ? {} : { hardState: hardStates[id] }),
      });
      node.send = (message) => this.send(message);
      this.nodes.set(id, node);
    }
  }

  /** The running leader with the highest term. */
  get leader(): TestNode {
    const leaders = this.running.filter(({ raft }) => raft.role === "leader");
    const newest = leaders.sort((left, right) => right.raft.term - left.raft.term)[0];
    if (newest === undefined) throw new Error("no node leads");
    return newest;
  }

  propose(id: NodeId, ...texts: readonly string[]): Proposal[] {
    return this.act(id, (node) => node.propose(...texts));
  }

  /** Requests a read at a node, and returns its context. */
  read(id: NodeId): number {
    const context = this.beginRead();
    this.act(id, (node) => node.readIndex(context));
    return context;
  }

  tick(id: NodeId): void {
    this.act(id, (node) => node.tick());
  }

  /** Waits until no node refuses votes for its leader's sake, starts an election, and delivers all messages. */
  elect(id: NodeId): void {
    this.nowMs += this.node(id).options.electionMaxMs;
    this.deliver();
    // The first attempt may only find a later term.
    for (let attempt = 0; attempt < 2 && this.node(id).raft.role !== "leader"; attempt += 1) {
      this.campaign(id);
      this.deliver();
    }
    assert.equal(this.node(id).raft.role, "leader", `${id} was not elected`);
  }

  campaign(id: NodeId): void {
    this.act(id, (node) => node.turn(() => node.raft.campaign(this.nowMs)));
  }

  /** Delivers messages in order until none is in flight. */
  deliver(): void {
    for (let count = 0; this.network.length + this.reports.length > 0; count += 1) {
      assert.ok(count < 100_000, "messages without end");
      this.deliverAt(0);
    }
  }

  deliverAt(position: number): void {
    const [message] = this.network.splice(position, 1);
    if (message !== undefined) {
      const arrives = !this.isCut(message) && !this.node(message.to).down;
      if (arrives) this.act(message.to, (node) => node.receive(message));
      this.ended(message, arrives);
    }
    const { reports } = this;
    this.reports = [];
    for (const { from, to, delivered } of reports) {
      if (this.node(from).down) continue;
      this.act(from, (node) => node.turn(() => node.raft.reportSnapshot(to, delivered)));
    }
  }

  /** Loses a message. */
  dropAt(position: number): void {
    const [message] = this.network.splice(position, 1);
    if (message !== undefined) this.ended(message, false);
  }

  /** Advances the time, delivers messages at once, and ticks every node at its deadlines. */
  run(ms: number): void {
    const endMs = this.nowMs + ms;
    this.deliver();
    for (let count = 0; ; count += 1) {
      assert.ok(count < 100_000, "deadlines without end");
      const nextMs = Math.min(...this.running.map(({ raft }) => raft.deadlineMs));
      if (nextMs > endMs) break;
      this.nowMs = Math.max(this.nowMs, nextMs);
      for (const { id, raft } of this.running) if (raft.deadlineMs <= this.nowMs) this.tick(id);
      this.deliver();
    }
    this.nowMs = endMs;
  }

  override heal(): void {
    super.heal();
    this.lose = () => false;
  }

  crash(...ids: readonly NodeId[]): void {
    for (const id of ids) this.node(id).crash();
  }

  /** Evicts nodes from memory. The next event restarts them from their disks. */
  evict(...ids: readonly NodeId[]): void {
    this.crash(...ids);
    this.restart(...ids);
  }

  restart(...ids: readonly NodeId[]): void {
    for (const id of ids) this.act(id, (node) => node.restart());
  }

  /** The commands that a node has applied. */
  applied(id: NodeId): string[] {
    return this.node(id)
      .disk.applied.filter(({ kind }) => kind === "command")
      .map(textOf);
  }

  /** Heals all links, and expects that the group soon works again. */
  recovers(): void {
    this.heal();
    this.restart(...[...this.nodes.values()].filter(({ down }) => down).map(({ id }) => id));
    this.run(1_000);
    this.wake();
    this.propose(this.leader.id, "at last");
    this.deliver();
    const { disk: expected, raft } = this.leader;
    for (const id of members(raft.configuration)) {
      const { disk } = this.node(id);
      assert.deepEqual(disk.applied, expected.applied);
      assert.deepEqual(disk.wholeLog, disk.applied);
      assert.deepEqual(disk.configuration, expected.configuration);
    }
    assert.equal(this.applied(this.leader.id).at(-1), "at last");
  }

  /** A request to a group that may be quiescent without a leader. */
  private wake(): void {
    for (const { id } of this.running) {
      if (this.running.some(({ raft }) => raft.role === "leader")) return;
      this.act(id, (node) => node.turn(() => node.raft.wake(node.raft.leader, this.nowMs)));
      this.run(1_000);
    }
  }

  override send(message: Message): void {
    super.send(message);
    this.history.push(message);
    if (this.lose(message)) this.dropAt(this.network.length - 1);
  }

  private ended({ type, from, to }: Message, delivered: boolean): void {
    if (type === "installSnapshot") this.reports.push({ from, to, delivered });
  }
}
