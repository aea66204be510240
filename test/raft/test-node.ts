/** A node for tests of the core, with short forms of its events. */

import type { Configuration } from "../../src/raft/configuration.ts";
import type { Proposal } from "../../src/raft/core.ts";
import type { Entry, HardState, NodeId } from "../../src/raft/entry.ts";
import type { Leader } from "../../src/raft/leader.ts";
import type { Message } from "../../src/raft/message.ts";
import type { RaftOptions } from "../../src/raft/options.ts";
import type { Ready } from "../../src/raft/ready.ts";
import { bytes, group, testOptions, textOf, voteReply } from "./build.ts";
import { Disk } from "../../src/tools/lab/engine/disk.ts";
import { Host } from "../../src/tools/lab/engine/host.ts";

export interface NodeSettings {
  readonly id?: NodeId;
  readonly configuration?: Configuration;
  readonly log?: readonly Entry[];
  readonly hardState?: HardState;
  /** Replaces `configuration`, `log` and `hardState`. */
  readonly disk?: Disk;
  readonly options?: Partial<RaftOptions>;
  /** The position of each election timeout in its range, from 0 to 1. */
  readonly random?: () => number;
  /** Whether commands like `timer 5000` set timers for that cluster time. */
  readonly timers?: boolean;
}

/** Where in a turn with a write the node crashes. */
export type CrashPoint = "before the write" | "after the write";

export class TestNode extends Host {
  /** Called at every write. */
  losesPower: () => CrashPoint | null = () => null;
  readonly readies: Ready[] = [];
  private readonly timers: boolean;

  constructor(settings: NodeSettings = {}) {
    const { id = "n1", configuration = group(3), log = [], options = {}, random = () => 0.5 } = settings;
    const lastTerm = log.at(-1)?.term ?? 0;
    const disk = settings.disk ?? new Disk(configuration, log, settings.hardState ?? { term: lastTerm, vote: null });
    super(id, { ...testOptions, ...options }, disk, random);
    this.timers = settings.timers ?? false;
    this.awaitTimer();
  }

  get leadership(): Leader {
    const { leadership } = this.raft;
    if (leadership === null) throw new Error(`${this.id} does not lead`);
    return leadership;
  }

  /** Moves the node's clock without a tick. */
  pass(ms: number): this {
    this.nowMs += ms;
    return this;
  }

  tick(): Message[] {
    return this.turn(() => this.raft.tick(this.nowMs));
  }

  /** Advances the clock to the next deadline. */
  expire(): Message[] {
    const { deadlineMs } = this.raft;
    if (deadlineMs === Number.POSITIVE_INFINITY) throw new Error(`${this.id} waits for nothing`);
    this.nowMs = Math.max(this.nowMs, deadlineMs);
    return this.tick();
  }

  /** Handles messages in one turn, and returns the messages that it sends. */
  receive(...messages: readonly Message[]): Message[] {
    return this.turn(() => {
      for (const message of messages) this.raft.step(message, this.nowMs);
    });
  }

  propose(...texts: readonly string[]): Proposal[] {
    const proposals: Proposal[] = [];
    this.turn(() => {
      for (const text of texts) proposals.push(this.raft.propose(bytes(text), this.nowMs));
    });
    return proposals;
  }

  readIndex(...contexts: readonly number[]): Message[] {
    return this.turn(() => {
      for (const context of contexts) this.raft.readIndex(context, this.nowMs);
    });
  }

  /** Handles one event, with all turns that follow from it on this node. */
  turn(input: () => void): Message[] {
    const before = this.sent.length;
    input();
    if (this.raft.timerIsDue(this.nowMs)) this.raft.proposeTimer(bytes("ring"), this.nowMs);
    this.settle();
    return this.sent.slice(before);
  }

  override restart(): void {
    this.losesPower = () => null;
    super.restart();
    this.awaitTimer();
    this.settle();
  }

  /** Wins an election with the votes of all others. */
  lead(): this {
    const voters = this.raft.configuration.voters.filter((id) => id !== this.id);
    this.turn(() => this.raft.campaign(this.nowMs));
    const preVotes = this.options.preVote ? [true, false] : [false];
    for (const preVote of preVotes) {
      for (const from of voters) {
        const term = preVote ? this.raft.term + 1 : this.raft.term;
        this.receive(voteReply({ from, to: this.id, term, preVote }));
      }
    }
    if (this.raft.role !== "leader") throw new Error(`${this.id} was not elected`);
    return this;
  }

  override settle(): void {
    super.settle();
    this.awaitTimer();
  }

  protected override save(ready: Ready): void {
    this.readies.push(ready);
    const { hardState, snapshot, entries, committed, quiescent } = ready;
    const writes = (hardState ?? snapshot ?? quiescent) !== null || entries.length + committed.length > 0;
    const crashPoint = writes ? this.losesPower() : null;
    if (crashPoint !== "before the write") super.save(ready);
    if (crashPoint !== null) this.crash();
  }

  private awaitTimer(): void {
    if (this.timers) this.raft.awaitTimer(nextTimerMs(this.disk.applied));
  }
}

/** The next timer of a state machine that has applied these entries; null for none. */
function nextTimerMs(applied: readonly Entry[]): number | null {
  const waiting = new Set<number>();
  for (const entry of applied) {
    const [word, timerMs] = textOf(entry).split(" ");
    if (word === "timer") waiting.add(Number(timerMs));
    else if (word === "ring") for (const each of waiting) if (each <= entry.timeMs) waiting.delete(each);
  }
  return waiting.size === 0 ? null : Math.min(...waiting);
}

/** Returns the messages of one type. */
export function ofType<T extends Message["type"]>(
  messages: readonly Message[],
  type: T,
): Extract<Message, { readonly type: T }>[] {
  return messages.filter((message): message is Extract<Message, { readonly type: T }> => message.type === type);
}
