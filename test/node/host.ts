/** Runs a driver with a manual clock, peers that the test plays, and a journal of all effects. */

import { ApplyDelays } from "../../src/node/metrics/node-metrics.ts";
import type { CallOutcome, ReadBounds } from "../../src/node/protocol/calls.ts";
import { Driver, type DriverHost, type DriverObserver } from "../../src/node/turn/driver.ts";
import { defaultSnapshotLimits } from "../../src/node/snapshot/snapshots.ts";
import { SqlSnapshots } from "../../src/node/snapshot/sql-snapshots.ts";
import type { Batch, NodeStorage } from "../../src/node/storage/storage.ts";
import type { QuiescentState } from "../../src/raft/cluster-time.ts";
import { type Configuration, simpleConfiguration } from "../../src/raft/configuration.ts";
import type { Entry, HardState, NodeId } from "../../src/raft/entry.ts";
import type { SnapshotPoint } from "../../src/raft/log.ts";
import type { Message, Snapshot } from "../../src/raft/message.ts";
import { defaultOptions, type RaftOptions } from "../../src/raft/options.ts";
import { ManualTimers } from "./manual-timers.ts";
import { proposeOne } from "./propose-one.ts";
import { unlimitedCapacity } from "./unlimited-capacity.ts";
import { decode, type Disk, encode, WordList } from "./word-list.ts";

export const options: RaftOptions = { ...defaultOptions, heartbeatMs: 50, electionMinMs: 150, electionMaxMs: 300 };
export const threeVoters = simpleConfiguration(["n1", "n2", "n3"]);

/** One start of the node `n1`, on a disk that earlier starts may have used. */
export class TestNode {
  /** The effects since the last `takeJournal`, one line each. */
  journal: string[] = [];
  /** The messages since the last `takeSent`. */
  sent: Message[] = [];
  /** All roles since the start, with their terms and leaders. */
  readonly roles: string[] = [];
  /** The deadline of the node's timer. */
  deadlineMs = Number.POSITIVE_INFINITY;
  readonly timers = new ManualTimers();
  /** Whether the state machine predicts results, also of commands that follow others, and whether correctly. */
  predicts: "nothing" | "results" | "several" | "wrongly" = "nothing";
  /** How far its clock is ahead of the system clock, which was set back. */
  aheadMs = 0;
  nowMs: number;
  readonly machine: WordList;
  readonly driver: Driver;

  constructor(disk: Disk, more: Partial<RaftOptions> = {}, nowMs = 1000) {
    this.nowMs = nowMs;
    this.machine = new WordList(disk.sql);
    const storage = disk.storage();
    const stored = storage.open()!;
    this.driver = new Driver({ ...options, ...more }, stored, this.host(storage, disk), nowMs);
    this.driver.start(nowMs);
  }

  note(line: string): void {
    this.journal.push(line);
  }

  takeJournal(): string[] {
    const taken = this.journal;
    this.journal = [];
    return taken;
  }

  takeSent(): Message[] {
    const taken = this.sent;
    this.sent = [];
    return taken;
  }

  /** Proposes a word, and writes the caller's result to the journal. */
  propose(word: string, timeoutMs = 10_000): Promise<CallOutcome> {
    return this.noteEnd(word, proposeOne(this.driver, encode(word), this.nowMs + timeoutMs, this.nowMs));
  }

  read(
    name: string,
    consistency: "linearizable" | "stale" = "linearizable",
    timeoutMs = 10_000,
    bounds: ReadBounds = {},
  ): Promise<CallOutcome> {
    const query = encode(name);
    return this.noteEnd(name, this.driver.reads.query(query, consistency, this.nowMs + timeoutMs, this.nowMs, bounds));
  }

  receive(...messages: readonly Message[]): void {
    this.driver.receive(messages, null, this.nowMs);
  }

  /** Proposes the queued commands, and applies the held ones if they are overdue at this time. */
  flush(nowMs = this.nowMs): void {
    this.driver.proposals.flush(nowMs);
    this.timers.fire(nowMs, (afterMs) => afterMs > 0);
  }

  /** Runs the tasks that only wait for the queued events. */
  continue(): void {
    this.timers.fire(this.nowMs, (afterMs) => afterMs === 0);
  }

  /** Advances time to the node's deadline. */
  wakeAtDeadline(): void {
    this.nowMs = Math.ceil(this.deadlineMs);
    this.driver.onTimer(this.nowMs);
  }

  /** Makes the node the leader of the next term, with the vote of `n2` and a committed no-op. */
  lead(): void {
    this.wakeAtDeadline();
    const term = this.driver.raft.term + 1;
    const vote = {
      type: "voteReply",
      requestId: 0,
      commitIndex: 0,
      commitTerm: 0,
      from: "n2",
      to: "n1",
      term,
      granted: true,
    } as const;
    this.receive({ ...vote, preVote: true });
    this.receive({ ...vote, preVote: false });
    this.ack("n2");
    this.takeJournal();
    this.takeSent();
  }

  /** The peer acknowledges the leader's log. */
  ack(from: NodeId, index = this.driver.raft.log.lastIndex, round = 0): void {
    const { term } = this.driver.raft;
    this.receive({ type: "appendReply", from, to: "n1", term, index, rejection: null, round });
  }

  private async noteEnd(name: string, promise: Promise<CallOutcome>): Promise<CallOutcome> {
    const outcome = await promise;
    const end = outcome.done ? `done "${decode(outcome.result)}" at ${outcome.index}` : outcome.code;
    this.note(`${name}: ${end}${outcome.done || !outcome.ambiguous ? "" : ", ambiguous"}`);
    return outcome;
  }

  private host(storage: NodeStorage, disk: Disk): DriverHost {
    return {
      storage: new JournaledStorage(storage, (line) => this.note(line)),
      snapshots: new SqlSnapshots(disk.sql),
      limits: defaultSnapshotLimits,
      renewMachine: () => this.machine,
      sendPart: (to) => this.note(`send part ${to}`),
      machine: {
        tables: this.machine.tables,
        apply: (commands) => {
          this.note(`apply ${commands.map(({ command }) => decode(command)).join(" ")}`);
          return this.machine.apply(commands);
        },
        predictResult: ({ command }) => {
          if (this.predicts === "nothing") return null;
          const next = this.predicts === "wrongly" ? "else" : decode(command);
          return encode([...this.machine.words(), next].join(" "));
        },
        predictAfter: (earlier, { command }) => {
          if (this.predicts !== "several") return null;
          return encode(
            [...this.machine.words(), ...[...earlier.map((one) => one.command), command].map(decode)].join(" "),
          );
        },
        query: (query) => this.machine.query(query),
        nextTimerMs: () => this.machine.nextTimerMs(),
        timerCommand: () => this.machine.timerCommand(),
      },
      send: (to, messages) => {
        for (const message of messages) this.note(`send ${to} ${describe(message)}`);
        this.sent.push(...messages);
      },
      arm: (deadlineMs) => void (this.deadlineMs = deadlineMs),
      capacity: unlimitedCapacity,
      toSystemMs: (timeMs) => timeMs - this.aheadMs,
      scheduler: this.timers.scheduler,
      roleChanged: ({ role, term, leader }) => void this.roles.push(`${role} ${term} ${leader}`),
      configured: () => true,
      abort: (error) => this.note(`abort ${error instanceof Error ? error.message : String(error)}`),
      random: () => 0.5,
      observer: this.observer(),
    };
  }

  private observer(): DriverObserver {
    const delays = new ApplyDelays();
    return {
      saved: (entries, nowMs) => {
        delays.saved(entries, nowMs);
        this.observed.saved.push(entries.length);
      },
      applied: (index, nowMs) => {
        const delayMs = delays.applied(index, nowMs);
        if (delayMs !== null) this.observed.applied.push(delayMs);
      },
      committed: (latencyMs) => void this.observed.committed.push(latencyMs),
      compacted: () => {},
      snapshotSent: () => {},
      snapshotInstalled: () => {},
    };
  }

  readonly observed: { saved: number[]; applied: number[]; committed: number[] } = {
    saved: [],
    applied: [],
    committed: [],
  };
}

class JournaledStorage implements NodeStorage {
  private readonly storage: NodeStorage;
  private readonly note: (line: string) => void;

  constructor(storage: NodeStorage, note: (line: string) => void) {
    this.storage = storage;
    this.note = note;
  }

  transaction<T>(work: () => T): T {
    this.note("begin");
    try {
      const result = this.storage.transaction(work);
      this.note("commit");
      return result;
    } catch (error) {
      this.note("rollback");
      throw error;
    }
  }

  saveHardState(hardState: HardState): void {
    this.note(`save term ${hardState.term} vote ${hardState.vote}`);
    this.storage.saveHardState(hardState);
  }

  saveEntries(entries: readonly Entry[], sharedEntries?: number): void {
    if (entries.length > 0) this.note(`save entries ${entries[0]!.index}..${entries.at(-1)!.index}`);
    this.storage.saveEntries(entries, sharedEntries);
  }

  saveAppliedIndex(index: number): void {
    this.note(`save applied ${index}`);
    this.storage.saveAppliedIndex(index);
  }

  saveConfiguration(configuration: Configuration): void {
    this.note(`save voters ${configuration.voters.join(" ")}`);
    this.storage.saveConfiguration(configuration);
  }

  saveQuiescent(quiescent: QuiescentState | false, appliedIndex?: number): void {
    if (appliedIndex !== undefined) this.saveAppliedIndex(appliedIndex);
    this.note(quiescent === false ? "save awake" : `save rest in term ${quiescent.term}`);
    this.storage.saveQuiescent(quiescent);
  }

  compactTo(point: SnapshotPoint): void {
    this.note(`compact to ${point.index}`);
    this.storage.compactTo(point);
  }

  restore(snapshot: Snapshot): void {
    this.note(`restore ${snapshot.index}`);
    this.storage.restore(snapshot);
  }

  oldestBatches(count: number): readonly Batch[] {
    return this.storage.oldestBatches(count);
  }

  bytesUpTo(index: number): number {
    return this.storage.bytesUpTo(index);
  }

  term(index: number): number {
    return this.storage.term(index);
  }

  entries(first: number, last: number, maxBytes: number): Entry[] {
    return this.storage.entries(first, last, maxBytes);
  }
}

/** A short text for the journal. */
function describe(message: Message): string {
  switch (message.type) {
    case "requestVote":
      return message.preVote ? "preVote?" : `vote? ${message.term}`;
    case "voteReply":
      return `${message.preVote ? "preVote" : "vote"} ${message.granted ? "yes" : "no"} ${message.term}`;
    case "appendEntries":
      return `append ${message.entries.map(({ index }) => index).join(",")} commit ${message.commitIndex}`;
    case "appendReply":
      return message.rejection === null ? `has ${message.index}` : `lacks ${message.index}`;
    case "heartbeat":
      return "heartbeat";
    case "heartbeatReply":
      return "heartbeat ok";
    default:
      return message.type;
  }
}

/** Runs all callbacks of settled promises. */
export async function settled(): Promise<void> {
  for (let turn = 0; turn < 5; turn += 1) await Promise.resolve();
}
