/**
 * Lets a group go on without a command on which a user's `apply` throws, unless a caller may have its result.
 *
 * A node that throws undoes the command, holds its log before that entry, and goes on taking part in Raft. It reports
 * the failure in its notes. Once the leader knows that no node can have acknowledged the command, it appends a verdict:
 * an entry that names the failed one. When the verdict is committed, each node skips the entry, as after an operator's
 * `skipEntry`. So the log decides, also for a node that was down. See docs/internals/safety-state.md.
 */

import { ByteReader, ByteWriter } from "../../support/bytes/records.ts";
import type { FailedEntry } from "../../node/protocol/calls.ts";
import { isVoter, members } from "../../raft/configuration.ts";
import type { Entry, NodeId } from "../../raft/entry.ts";
import { voteResult } from "../../raft/quorum.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import { exceptionText, refusal, type Refused } from "../../node/base/refusals.ts";
import { type EntryId, isAmong } from "../../node/base/skips.ts";
import type { Failure, Note } from "../../node/divergence/note.ts";
import type { Driver } from "../../node/turn/driver.ts";
import type { ApplySteps, Failures, Thrown } from "../../node/turn/failures.ts";
import { refuseLaterEnvelope } from "../exactly-once/envelope.ts";
import { Undoing, type UndoingHost, type UndoingMemory } from "./undoing.ts";

/** Its loss only prevents a verdict. */
interface FailureMemory extends UndoingMemory {
  /** The latest terms in which this node has led. */
  ledTerms?: readonly number[];
  /** The last entry at which this node has given up. */
  abandonedIndex?: number;
}

export interface FailureHost extends UndoingHost {
  readonly memory: FailureMemory;
  /** Called when this node has skipped a command at which it, or an earlier instance, has failed. */
  passed(failed: FailedEntry): void;
}

/** The entry at which this node has thrown. */
interface OwnFailure {
  readonly entry: EntryId;
  readonly error: unknown;
  /** The term in which the wait for the other nodes began, and when. */
  term: number;
  sinceMs: number;
  /** How far the leader's state was when it was first known to include the entry. */
  leaderIndex?: number;
  isStuck?: boolean;
}

/** An entry of the log that says to skip an earlier one. */
interface Verdict extends EntryId {
  readonly failed: EntryId;
}

type Report = Pick<Note, "failure" | "stateIndex">;

const maxLedTerms = 32;
/** Far more than the members of a group. The rest are former ones. */
const maxPeers = 256;
const scanBytes = 1024 * 1024;

/**
 * Only a leader acknowledges a command, and only once it has committed an entry of its own term. A committed verdict
 * excludes all later leaders. So no caller has the result if the leader of each term from the entry to the verdict has
 * thrown, or if every voter has. A node that has thrown has never applied the entry, but it may have answered with a
 * prediction before it restarted.
 */
export class FailedCommands implements Failures {
  readonly undoing: Undoing;
  private readonly driver: Driver;
  private readonly host: FailureHost;
  /** The end of the log when this instance started. */
  private readonly foundIndex: number;
  private own: OwnFailure | null = null;
  /** The failure that a verdict has ended, until its entry is passed. This node can't fail at a later one before that. */
  private undone: FailedEntry | null = null;
  /** The verdicts in the log that are not known to be committed, and the last entry that was searched for them. */
  private verdicts: readonly Verdict[] = [];
  private searched: EntryId = { index: 0, term: 0 };
  /** The latest note of each peer. */
  private readonly notes = new BoundedMap<NodeId, { readonly note: Report; readonly atMs: number }>(maxPeers);
  /** The peers for which a verdict has waited in vain. The next one does not wait for them. */
  private readonly silent = new BoundedMap<NodeId, true>(maxPeers);

  constructor(driver: Driver, host: FailureHost) {
    this.undoing = new Undoing(host, driver.applier);
    this.driver = driver;
    this.host = host;
    this.foundIndex = driver.raft.log.lastIndex;
  }

  get failed(): FailedEntry | null {
    return this.own && { ...this.own.entry, reason: exceptionText(this.own.error) };
  }

  get isWaiting(): boolean {
    return this.own !== null;
  }

  get isAsked(): boolean {
    return this.notes.get(this.driver.raft.leader ?? "")?.note.failure !== undefined;
  }

  /** Null unless this node has waited for a verdict in vain. */
  get refusal(): Refused | null {
    if (this.own?.isStuck !== true) return null;
    return refusal("timeout", `apply() throws at entry ${this.own.entry.index}, and not all nodes have confirmed that`);
  }

  attempt<Returned>(entries: readonly Entry[], steps: ApplySteps<Returned>): Thrown | null {
    // The command has not failed, so neither a verdict nor an operator may skip it.
    for (const { data } of entries) refuseLaterEnvelope(data);
    return this.undoing.attempt(entries, steps);
  }

  threw({ entry: { index, term }, error }: Thrown, nowMs: number): void {
    const { raft, scheduler } = this.driver;
    this.own = { entry: { index, term }, error, term: raft.term, sinceMs: nowMs };
    raft.log.hold(index);
    raft.leadership?.heartbeatNow(nowMs);
    scheduler.after(0, this.review);
  }

  giveUp({ entry, error }: Pick<OwnFailure, "entry" | "error">): never {
    // The next instance runs the command again.
    this.host.memory.fatal = undefined;
    this.host.memory.abandonedIndex = entry.index;
    this.driver.applier.applying = entry;
    throw error;
  }

  passed({ index }: EntryId): Refused | undefined {
    const failed = this.undone;
    if (failed?.index !== index) return undefined;
    this.undone = null;
    this.host.passed(failed);
    return refusal("command_failed", failed.reason);
  }

  noteFor(peer: NodeId): Report | null {
    const { own } = this;
    if (own === null && this.notes.get(peer)?.note.failure === undefined) return null;
    const { applier, replica } = this.driver;
    return {
      stateIndex: replica.isSuspended ? 0 : applier.stateIndex,
      ...(own !== null && { failure: this.report(own) }),
    };
  }

  heard(peer: NodeId, note: Note, nowMs: number): void {
    this.notes.set(peer, { note, atMs: nowMs });
    this.silent.delete(peer);
  }

  /** Throws the exception of `apply` if this node must not wait for a verdict. */
  beforeReady(nowMs: number): void {
    const { raft, replica } = this.driver;
    const { memory } = this.host;
    if (raft.role === "leader" && memory.ledTerms?.at(-1) !== raft.term) {
      memory.ledTerms = [...(memory.ledTerms ?? []).slice(1 - maxLedTerms), raft.term];
    }
    this.followVerdicts(nowMs);
    if (this.own !== null && !this.verdicts.some(({ failed }) => failed.index === this.own?.entry.index)) {
      if (raft.role === "leader") this.decide(this.own, nowMs);
      else this.follow(this.own);
      this.followVerdicts(nowMs);
    }
    const { own, verdicts } = this;
    const { log } = raft;
    if (own === null && verdicts.length === 0) return log.hold(null);
    // A node that has applied the entry learns only from the commit of the verdict that its state is wrong.
    const held = [own?.entry, ...verdicts.map(({ failed }) => failed)].flatMap((entry) =>
      entry !== undefined && entry.index > log.appliedIndex && !replica.isSuspended ? entry.index : [],
    );
    log.hold(held.length === 0 ? null : Math.min(...held), raft.role === "leader" || this.isAsked);
    // No election can begin beside such a change. The next instance does not know that it is committed.
    const isAlone = nowMs - Math.max(raft.lastContactMs ?? 0, own?.sinceMs ?? 0) > 2 * raft.timing.electionMaxMs;
    if (log.isHeld && log.hasUnappliedChange && raft.role !== "leader" && isAlone) {
      throw new Error("the leader was lost while a failed command held back a change of the members");
    }
  }

  private readonly review = (nowMs: number): void => void this.driver.turn(nowMs);

  /** Skips the entries whose verdicts are committed, and ends a failure that no longer holds this node. */
  private followVerdicts(nowMs: number): void {
    const { raft, replica, applier } = this.driver;
    const { log } = raft;
    if (log.term(this.searched.index) !== this.searched.term || this.searched.index < log.appliedIndex) {
      // Entries were replaced, or nothing was searched yet.
      this.searched = { index: log.appliedIndex, term: log.term(log.appliedIndex) ?? 0 };
      this.verdicts = [];
    }
    for (const entry of this.entriesFrom(this.searched.index + 1)) {
      const { index, term, kind, data } = entry;
      this.searched = { index, term };
      if (kind !== "noop" || data.length === 0) continue;
      const reader = new ByteReader(data);
      this.verdicts = [...this.verdicts, { index, term, failed: { index: reader.u53(), term: reader.u53() } }];
    }
    for (const { index, failed } of this.verdicts) {
      if (index > log.commitIndex) break;
      replica.skip({ ...failed, isDecided: true, verdict: index }, nowMs);
      this.verdicts = this.verdicts.slice(1);
    }
    const { failed } = this;
    if (failed === null) return;
    const isSkipped = isAmong(failed, applier.skips);
    if (isSkipped) this.undone = failed;
    if (isSkipped || failed.index <= log.appliedIndex || replica.isSuspended) this.own = null;
  }

  /** Gives up once the leader has applied the entry, and this log has all that could be a verdict. */
  private follow(own: OwnFailure): void {
    const { leader, log, quiescent } = this.driver.raft;
    const stateIndex = this.notes.get(leader ?? "")?.note.stateIndex ?? 0;
    // Otherwise this node would store further entries after each restart, for a group that can't go on.
    if (own.entry.index === this.host.memory.abandonedIndex && leader !== null && !this.isAsked) this.giveUp(own);
    // A leader lets its group become quiescent only when it has applied its whole log.
    if (quiescent) this.giveUp(own);
    if (stateIndex >= own.entry.index) own.leaderIndex ??= stateIndex;
    if (log.commitIndex >= (own.leaderIndex ?? Number.POSITIVE_INFINITY)) this.giveUp(own);
  }

  /** Proposes the verdict as soon as it is safe. Gives up if another node has applied the entry, and can go on. */
  private decide(own: OwnFailure, nowMs: number): void {
    const { raft, scheduler } = this.driver;
    const { configuration, term, timing } = raft;
    if (own.term !== term) Object.assign(own, { term, sinceMs: nowMs, isStuck: false });
    const reports = new Map([[raft.id, this.report(own)]]);
    const others: NodeId[] = [];
    for (const id of members(configuration).filter((one) => one !== raft.id)) {
      const { failure, stateIndex = 0 } = this.notes.get(id)?.note ?? {};
      if (stateIndex >= own.entry.index) this.giveUp(own);
      if (failure?.index === own.entry.index && failure.inTerm === term) reports.set(id, failure);
      else others.push(id);
    }
    const leftMs = own.sinceMs + timing.electionMinMs - nowMs;
    if (leftMs > 0) scheduler.after(leftMs, this.review);
    if (leftMs > 0 && others.some((id) => !this.silent.has(id))) return;
    for (const id of others) {
      const heard = this.notes.get(id);
      if (heard === undefined || heard.atMs < nowMs - timing.electionMinMs / 2) this.silent.set(id, true);
    }
    if (this.isUnanswered(own.entry, reports)) {
      raft.proposeNoop(nowMs, new ByteWriter(16).u53(own.entry.index).u53(own.entry.term).finish());
    } else if (leftMs <= 0 && own.isStuck !== true) {
      own.isStuck = true;
      this.driver.endWaits();
    }
  }

  /** Whether a majority has thrown at the entry, and no caller can have its result. */
  private isUnanswered({ index }: EntryId, reports: ReadonlyMap<NodeId, Failure>): boolean {
    const { raft, applier } = this.driver;
    const { configuration } = raft;
    if (voteResult(configuration, (id) => reports.has(id)) !== "won") return false;
    const voters = members(configuration).filter((id) => isVoter(configuration, id));
    if (voters.every((id) => reports.get(id)?.mayHaveAnswered === false)) return true;
    // With ids, a leader answers a repetition from its memory, even before it has committed anything.
    if (applier.machine.idRules !== undefined) return false;
    const cleared = [...reports.values()].flatMap(({ led, mayHaveAnswered }) => (mayHaveAnswered ? [] : led));
    for (const { term } of this.entriesFrom(index)) if (!cleared.includes(term)) return false;
    return true;
  }

  private report({ entry }: OwnFailure): Failure {
    const { raft, replica } = this.driver;
    return {
      index: entry.index,
      inTerm: raft.term,
      led: this.host.memory.ledTerms?.filter((term) => term >= entry.term) ?? [],
      // In this instance, an exception after an answered prediction would have ended it.
      mayHaveAnswered: replica.predicts && entry.index <= this.foundIndex,
    };
  }

  private *entriesFrom(first: number): Iterable<Entry> {
    const { log } = this.driver.raft;
    for (let next = first; next <= log.lastIndex;) {
      const entries = log.read(next, log.lastIndex, scanBytes);
      next += entries.length;
      yield* entries;
    }
  }
}
