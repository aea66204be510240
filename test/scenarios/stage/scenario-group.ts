/** Runs the commands of a scenario on a `Cluster`, one step at a time. */

import { type Configuration, simpleConfiguration } from "../../../src/raft/configuration.ts";
import type { ConfigurationChange, Entry, NodeId } from "../../../src/raft/entry.ts";
import type { Message } from "../../../src/raft/message.ts";
import { Follower } from "../../../src/raft/follower.ts";
import type { Raft } from "../../../src/raft/raft.ts";
import type { RoleName } from "../../../src/raft/role.ts";
import { Cluster } from "../../raft/cluster.ts";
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

/** Observes the messages and the changes of nodes. */
export interface Audience {
  delivered(message: Message): void;
  lost(message: Message, reason: string): void;
  changed(id: NodeId, before: Look, after: Look): void;
}

export class ScenarioGroup {
  private readonly cluster = new Cluster({ voters: 0 });
  private readonly audience: Audience | null;

  constructor(audience: Audience | null = null) {
    this.audience = audience;
  }

  get ids(): readonly NodeId[] {
    return [...this.cluster.nodes.keys()];
  }

  raft(id: NodeId): Raft {
    return this.player(id).raft;
  }

  isDown(id: NodeId): boolean {
    return this.player(id).down;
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

  /** Adds a node with stored state. */
  enter(id: NodeId, options: NodeOptions, beginning: Beginning): void {
    if (this.cluster.nodes.has(id)) throw new Error(`there is a node ${id} already`);
    this.cluster.nodes.set(id, new Player(id, options, beginning));
  }

  campaign(id: NodeId): void {
    this.act(id, ({ raft, nowMs }) => raft.campaign(nowMs));
  }

  propose(id: NodeId, data: string): void {
    const proposer = this.proposerFor(id);
    this.act(proposer, ({ raft, nowMs }) => raft.propose(new TextEncoder().encode(data), nowMs));
    this.endTurn(proposer);
  }

  /**
   * For a refused change, etcd/raft appends an empty entry and this core appends none. This keeps the indexes equal.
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
    const hadWork = this.act(id, () => player.step());
    this.flush(player);
    return hadMessages || hadWork;
  }

  /** Delivers or loses the queued messages of a node. Returns false if there were none. */
  deliver(id: NodeId, kind: Message["type"] | null, drop: boolean): boolean {
    const chosen = this.cluster.hold((message) => message.to === id && (kind === null || message.type === kind));
    for (const message of chosen) {
      const obstacle = drop ? "dropped" : this.obstacle(message);
      if (obstacle === null) this.arrive(message);
      else this.audience?.lost(message, obstacle);
    }
    return chosen.length > 0;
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
      player.pass(tickMs);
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
    this.cluster.put({ type: "installSnapshot", from, to, term, snapshot, round: 0 });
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

  /** Sends the held messages of a node. Returns false if there were none. */
  private flush({ held }: Player): boolean {
    const messages = held.splice(0);
    for (const message of messages) this.cluster.send(message);
    return messages.length > 0;
  }

  private arrive(message: Message): void {
    this.audience?.delivered(message);
    this.act(message.to, ({ raft, nowMs }) => raft.step(message, nowMs));
  }

  private obstacle(message: Message): string | null {
    if (this.isDown(message.to)) return `${message.to} is down`;
    return this.cluster.isCut(message) ? "cut off" : null;
  }

  /** Followers of etcd/raft forward proposals. Here the caller follows the leader, so the stage does that. */
  private proposerFor(id: NodeId): NodeId {
    const { leader } = this.raft(id);
    return leader !== null && this.cluster.nodes.has(leader) ? leader : id;
  }

  /**
   * Ends a turn after each event. etcd/raft sends messages during the event, and this core at the end of the turn. That
   * would also commit the entries of an only voter, which etcd/raft leaves to the next `Ready`.
   */
  private endTurn(id: NodeId): void {
    const { leadership } = this.raft(id);
    if (leadership !== null && leadership.peers.size > 0) this.act(id, (player) => player.step());
  }

  /** Runs an event on a node, and reports the changes to the observer. */
  private act<Result>(id: NodeId, happens: (player: Player) => Result): Result {
    const player = this.player(id);
    const before = this.audience === null ? null : this.look(id);
    // Each node has its own clock.
    this.cluster.nowMs = player.nowMs;
    const result = this.cluster.act(id, () => happens(player));
    if (before !== null) this.audience?.changed(id, before, this.look(id));
    return result;
  }

  private player(id: NodeId): Player {
    return this.cluster.node(id) as Player;
  }
}
