/**
 * Runs the commands of a scenario on a group of cores, one step at a time.
 *
 * As in the interaction tests of etcd/raft, a node at first runs a turn only on command, and has a clock of its own.
 * After `useRealTime`, its turns follow each event, as they do in a deployment, and all nodes share one virtual clock.
 */

import { InvariantError } from "../../../raft/assert.ts";
import { type Configuration, simpleConfiguration } from "../../../raft/configuration.ts";
import type { ConfigurationChange, Entry, NodeId } from "../../../raft/entry.ts";
import type { Message } from "../../../raft/message.ts";
import { Follower } from "../../../raft/follower.ts";
import type { Raft } from "../../../raft/raft.ts";
import type { RoleName } from "../../../raft/role.ts";
import type { Proposal } from "../../../raft/core.ts";
import { Violation } from "../checks/violation.ts";
import { type BrokenRule, brokenRules } from "./broken-rules.ts";
import { Network } from "./network.ts";
import { type Flight, RealTime } from "./real-time.ts";
import { type Beginning, type NodeOptions, Player, tickMs } from "./player.ts";

/** The visible state of a node. */
export interface Look {
  readonly role: RoleName;
  readonly term: number;
  readonly vote: NodeId | null;
  readonly leader: NodeId | null;
  readonly commitIndex: number;
  readonly firstIndex: number;
  readonly entries: readonly Entry[];
  readonly configuration: Configuration;
}

export interface Audience {
  delivered(message: Message): void;
  lost(message: Message, reason: string): void;
  changed(id: NodeId, before: Look, after: Look): void;
  /** Reports each write, and each refused change of the members. */
  proposed(id: NodeId, text: string, proposal: Proposal): void;
  /** @param context null if the node has refused the read */
  readStarted?(id: NodeId, context: number | null): void;
  /** Without this method, a violation is thrown. */
  violated?(violation: Violation): void;
}

export class ScenarioGroup {
  /**
   * The rule of Raft that all nodes deliberately break from now on, to show the resulting harm. Null if they keep all
   * rules.
   */
  brokenRule: BrokenRule | null = null;
  private cluster = new Network<Player>();
  private readonly audience: Audience | null;
  private time: RealTime | null = null;
  /** The first configuration of the group, to which a new member applies the changes in the log. */
  private founders = simpleConfiguration([]);

  constructor(audience: Audience | null = null) {
    this.audience = audience;
    if (audience?.violated !== undefined) this.cluster.witness.onViolation = (found) => audience.violated?.(found);
  }

  /** Discards all nodes and messages, so that a scenario can go on with another group. */
  startOver(): void {
    const { onViolation } = this.cluster.witness;
    this.cluster = new Network<Player>();
    this.cluster.witness.onViolation = onViolation;
  }

  useRealTime(seed: number): void {
    if (this.cluster.nodes.size > 0) throw new Error("real-time must come before the first node");
    this.time = new RealTime(seed);
  }

  get nowMs(): number {
    return this.realTime.nowMs;
  }

  /** The messages in flight, in the order in which they were sent. */
  get flights(): readonly Flight[] {
    return this.cluster.network.map((message) => this.realTime.flightOf(message));
  }

  /** When the next message arrives or the next timer is due; infinite if neither will happen. */
  get nextEventMs(): number {
    const deadlines = this.cluster.running.map(({ raft }) => Math.ceil(raft.deadlineMs));
    return Math.max(this.nowMs, Math.min(...deadlines, ...this.flights.map(({ dueMs }) => dueMs)));
  }

  get ids(): readonly NodeId[] {
    return [...this.cluster.nodes.keys()];
  }

  player(id: NodeId): Player {
    return this.cluster.node(id);
  }

  raft(id: NodeId): Raft {
    return this.player(id).raft;
  }

  isDown(id: NodeId): boolean {
    return this.player(id).down;
  }

  isCut(from: NodeId, to: NodeId): boolean {
    return this.cluster.isCut({ from, to });
  }

  look(id: NodeId): Look {
    const { role, term, vote, leader, log, configuration } = this.raft(id);
    const { commitIndex, firstIndex } = log;
    return { role, term, vote, leader, commitIndex, firstIndex, entries: this.entries(id), configuration };
  }

  entries(id: NodeId): readonly Entry[] {
    const { log } = this.raft(id);
    const entries: Entry[] = [];
    while (log.firstIndex + entries.length <= log.lastIndex) {
      entries.push(...log.read(log.firstIndex + entries.length, log.lastIndex, Number.POSITIVE_INFINITY));
    }
    return entries;
  }

  /** @param index the last index of the initial snapshot, which has term 1 */
  add(
    ids: readonly NodeId[],
    voters: readonly NodeId[],
    learners: readonly NodeId[],
    index: number,
    options: NodeOptions,
  ): void {
    const before = { index, term: index > 0 ? 1 : 0 };
    const configuration = simpleConfiguration(voters, learners);
    for (const id of ids) this.enter(id, options, { before, entries: [], term: 0, configuration });
  }

  enter(id: NodeId, options: NodeOptions, beginning: Beginning): void {
    if (this.cluster.nodes.has(id)) throw new Error(`there is a node ${id} already`);
    if (this.cluster.nodes.size === 0) this.founders = beginning.configuration;
    this.cluster.nodes.set(id, new Player(id, options, beginning, this.time));
  }

  /** Asks the leader of `id` for a new learner, which becomes a voter once it has caught up. If it accepts, the node is created. */
  addMember(id: NodeId, newcomer: NodeId): void {
    const proposer = this.proposerFor(id);
    const change = { changes: [{ type: "addPromotable", id: newcomer }], transition: "auto" } as const;
    const beginning = { before: { index: 0, term: 0 }, entries: [], term: 0, configuration: this.founders };
    this.act(proposer, ({ raft, nowMs, options }) => {
      const proposal = raft.proposeChange(change, nowMs);
      if (proposal.accepted) this.enter(newcomer, options, beginning);
      else this.audience?.proposed(proposer, `to add ${newcomer}`, proposal);
    });
  }

  /** Asks the leader of `id` to remove a member. The node goes on running. */
  removeMember(id: NodeId, member: NodeId): void {
    const proposer = this.proposerFor(id);
    this.act(proposer, ({ raft, nowMs }) => {
      const proposal = raft.proposeChange({ changes: [{ type: "remove", id: member }], transition: "auto" }, nowMs);
      if (!proposal.accepted) this.audience?.proposed(proposer, `to remove ${member}`, proposal);
    });
  }

  /** Changes options of all nodes, also of running ones. */
  setOptions(options: NodeOptions): void {
    for (const player of this.cluster.nodes.values()) Object.assign(player.options, options);
  }

  campaign(id: NodeId): void {
    this.act(id, ({ raft, nowMs }) => raft.campaign(nowMs));
  }

  propose(id: NodeId, data: string): void {
    const proposer = this.proposerFor(id);
    this.act(proposer, ({ raft, nowMs }) => {
      const proposal = raft.propose(new TextEncoder().encode(data), nowMs);
      this.audience?.proposed(proposer, data, proposal);
    });
    this.endTurn(proposer);
  }

  read(id: NodeId): void {
    const context = this.cluster.beginRead();
    this.act(id, ({ raft, nowMs }) => {
      const isAccepted = raft.readIndex(context, nowMs);
      this.audience?.readStarted?.(id, isAccepted ? context : null);
    });
  }

  /**
   * Proposes a change of members. For a refused change, etcd/raft appends an empty entry and this core appends none. So
   * this proposes an empty command then, to keep the indexes equal to those in etcd/raft's scenarios.
   */
  proposeChange(id: NodeId, change: ConfigurationChange): void {
    const proposer = this.proposerFor(id);
    this.act(proposer, ({ raft, nowMs }) => {
      const proposal = raft.proposeChange(change, nowMs);
      if (!proposal.accepted && raft.leadership !== null) raft.propose(new Uint8Array(0), nowMs);
    });
    this.endTurn(proposer);
  }

  /** Runs one `Ready` of a node: saves, applies, queues its messages. Returns false if there was no work. */
  process(id: NodeId): boolean {
    const player = this.player(id);
    if (player.down) return false;
    const hadMessages = this.flush(player);
    let hadWork = false;
    this.act(id, () => {
      hadWork = player.step();
    });
    this.flush(player);
    return hadMessages || hadWork;
  }

  /** Delivers or loses the queued messages of a node. Returns false if there were none. */
  deliver(id: NodeId, kind: Message["type"] | null, drop: boolean): boolean {
    const chosen = this.cluster.hold((message) => message.to === id && (kind === null || message.type === kind));
    for (const message of chosen) this.finish(message, drop);
    return chosen.length > 0;
  }

  deliverOne({ message }: Flight, drop: boolean): void {
    this.cluster.hold((other) => other === message);
    this.finish(message, drop);
  }

  /** Advances the shared clock. Each message arrives and each timer fires when it is due. */
  run(ms: number): void {
    const time = this.realTime;
    const endMs = time.nowMs + ms;
    for (let atMs = this.nextEventMs; atMs <= endMs; atMs = this.nextEventMs) {
      time.nowMs = atMs;
      const flight = this.flights.find(({ dueMs }) => dueMs <= atMs);
      const timed = this.cluster.running.find(({ raft }) => raft.deadlineMs <= atMs);
      if (flight !== undefined) this.deliverOne(flight, false);
      else if (timed !== undefined) this.act(timed.id, ({ raft }) => raft.tick(atMs));
    }
    time.nowMs = endMs;
  }

  /** Processes and delivers among some nodes until no work is left. No time passes. */
  stabilize(ids: readonly NodeId[]): void {
    for (let moved = true; moved;) {
      const processed = ids.map((id) => this.process(id));
      const delivered = ids.map((id) => this.deliver(id, null, false));
      moved = [...processed, ...delivered].includes(true);
    }
  }

  tick(id: NodeId, count: number): void {
    const player = this.player(id);
    for (let passed = 0; passed < count; passed += 1) {
      player.nowMs += tickMs;
      this.act(id, ({ raft, nowMs }) => raft.tick(nowMs));
      this.endTurn(id);
    }
  }

  setElectionTimeout(id: NodeId, ticks: number): void {
    this.player(id).setElectionTimeout(ticks);
  }

  compact(id: NodeId, index: number): void {
    this.player(id).compactTo(index);
  }

  sendSnapshot(from: NodeId, to: NodeId): void {
    const { term } = this.raft(from);
    const snapshot = this.raft(from).snapshot();
    this.player(from).attachState(snapshot);
    this.send({ type: "installSnapshot", from, to, term, snapshot, round: 0 });
  }

  reportUnreachable(reporter: NodeId, peer: NodeId): void {
    this.raft(reporter).reportUnreachable(peer);
  }

  transfer(from: NodeId, to: NodeId): void {
    this.act(from, ({ raft, nowMs }) => void raft.transferLeadership(to, nowMs));
  }

  /** Has no effect with lease reads, because a lease relies on followers that keep their leader. */
  forgetLeader(id: NodeId): void {
    this.act(id, ({ raft }) => {
      const { current, options } = raft;
      if (current instanceof Follower && !options.leaseReads) current.forgetLeader();
    });
  }

  /** Loses all messages between different sides until `heal`. A node on no side is isolated. */
  partition(sides: readonly (readonly NodeId[])[]): void {
    this.cluster.heal();
    for (const id of this.ids) this.cluster.partition(...(sides.find((side) => side.includes(id)) ?? [id]));
  }

  /** Cuts or mends both directions of the links between a node and each of the others. */
  setLinks(id: NodeId, others: readonly NodeId[], state: "cut" | "mend"): void {
    for (const other of others) {
      this.cluster[state](id, other);
      this.cluster[state](other, id);
    }
  }

  heal(): void {
    this.cluster.heal();
  }

  /** Crashes a node. Its saved state and its sent messages remain. */
  crash(id: NodeId): void {
    this.player(id).crash();
  }

  restart(id: NodeId): void {
    this.act(id, (player) => player.restart());
  }

  /** Sends the delayed messages of a node. Returns false if there were none. */
  private flush({ delayed }: Player): boolean {
    const messages = delayed.splice(0);
    for (const message of messages) this.send(message);
    return messages.length > 0;
  }

  private send(message: Message): void {
    this.time?.launch(message);
    this.cluster.send(message);
  }

  /** Ends the flight of a message that has been taken from the network. */
  private finish(message: Message, drop: boolean): void {
    const { type, from, to } = message;
    const obstacle = drop ? "dropped" : this.obstacle(message);
    if (obstacle === null) {
      this.audience?.delivered(message);
      this.act(to, ({ raft, nowMs }) => raft.step(message, nowMs));
    } else {
      this.audience?.lost(message, obstacle);
    }
    // A leader sends the peer nothing more until its host has reported the outcome of the transfer.
    if (type === "installSnapshot" && this.time !== null && !this.isDown(from)) {
      this.act(from, ({ raft }) => raft.reportSnapshot(to, obstacle === null));
    }
  }

  private obstacle(message: Message): string | null {
    if (this.isDown(message.to)) return `${message.to} is down`;
    return this.cluster.isCut(message) ? "cut off" : null;
  }

  /**
   * Returns the node that gets a proposal for `id`: its leader if that is running, or else the node itself. Followers
   * of etcd/raft forward proposals to the leader. This core leaves that to its caller.
   */
  private proposerFor(id: NodeId): NodeId {
    const { leader } = this.raft(id);
    return leader !== null && this.cluster.nodes.get(leader)?.down === false ? leader : id;
  }

  /**
   * Runs a leader's turn right after a proposal or a tick. etcd/raft creates its messages during the event, but this
   * core only at the end of the turn, so the scenarios would otherwise differ. A leader without peers is left out: its
   * turn would also commit its entries, which etcd/raft leaves to the next `Ready`.
   */
  private endTurn(id: NodeId): void {
    const { leadership } = this.raft(id);
    if (leadership !== null && leadership.peers.size > 0) this.act(id, (player) => player.step());
  }

  /** Runs an event on a node, and reports the changes to the observer. */
  private act(id: NodeId, happens: (player: Player) => void): void {
    const player = this.player(id);
    const before = this.audience === null ? null : this.look(id);
    this.cluster.nowMs = this.time?.nowMs ?? player.nowMs;
    this.cluster.act(id, () => (this.time === null ? happens(player) : this.runTurns(player, happens)));
    if (before !== null) this.audience?.changed(id, before, this.look(id));
  }

  /** Runs an event with all turns that follow from it. */
  private runTurns(player: Player, happens: (player: Player) => void): void {
    const { witness } = this.cluster;
    const { log } = player.disk;
    const [length, last] = [log.length, log.at(-1)];
    try {
      if (this.brokenRule === null) happens(player);
      else brokenRules[this.brokenRule](player, () => happens(player));
      player.settle();
    } catch (error) {
      // Under a broken rule, the core can meet a state that its assertions forbid. A deployed node would stop too.
      if (!(error instanceof InvariantError)) throw error;
      player.crash();
      witness.onViolation(new Violation("assertion of the core", `${player.id} stops: ${error.message}`));
    }
    this.flush(player);
    if (player.disk.log.length !== length || player.disk.log.at(-1) !== last) witness.comparesLogs([player]);
  }

  private get realTime(): RealTime {
    if (this.time === null) throw new Error("this command needs real-time");
    return this.time;
  }
}
