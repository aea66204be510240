/** A reference implementation of the key-value store, which applies the same committed commands. */

import { decodeAnswer, encodeAnswer } from "../../../../src/store/model/query-codec.ts";
import { decodeCommand } from "../../../../src/store/model/command-codec.ts";
import type { CommandResult } from "../../../../src/store/model/model.ts";
import type { Query, QueryAnswer } from "../../../../src/store/model/query-model.ts";
import type { WatchEvent, WatchRequest } from "../../../../src/store/model/watch-model.ts";
import { drawLeaseSequence } from "../../../../src/store/machine/lease/leases.ts";
import { liveRules, originRules } from "../../../../src/store/model/rules.ts";
import type { Retention } from "../../../../src/store/model/retention.ts";
import { decodeResult, encodeResult } from "../../../../src/store/model/result-codec.ts";
import { equalBytes } from "../../../../src/support/bytes/compare.ts";
import type { Entry } from "../../../../src/raft/entry.ts";
import { range, text, watchOf } from "../../../store/machine/requests.ts";
import { ReferenceStore } from "../../../store/machine/reference.ts";
import { Commands } from "./commands.ts";
import { demand } from "../../../../src/tools/lab/checks/violation.ts";

interface Expected {
  readonly result: CommandResult;
  /** If several reasons for a refusal apply, a store may return any of them. */
  readonly reasons: ReadonlySet<string>;
}

/**
 * The minimum number of rows that a compaction deletes at once. The rest needs timers, which the reference does not
 * have.
 */
const rowsAtOnce = 500;
/** A compaction waits until it can delete this fraction of the retained history. */
const leastPart = 10;
const deletions = watchOf("\0", "\0", { noPut: true });

export class StoreOracle {
  readonly commands = new Commands();
  private readonly reference = new ReferenceStore({ idempotencyKeys: 100_000, sessions: 10_000 });
  /** By index. Entries without commands change nothing. */
  private readonly states: (ReferenceStore | undefined)[] = [];
  private readonly expected = new Map<number, Expected>();
  /** Results of nodes for commands whose commit is not known here yet. */
  private readonly early = new Map<number, Uint8Array>();
  private readonly retention: Retention;
  private readonly hashes = new Map<string, number>();
  private readonly contents = new Map<number, string>();
  /** The time of each revision, in cluster time. */
  private readonly madeAtMs = new Map<number, number>();
  private term = 0;
  private hasDrawn = false;
  /**
   * The earliest expiry of a lease or session in the states that the leader may have known when it proposed a timer.
   */
  private earliestTimerMs = Number.POSITIVE_INFINITY;
  /** Timers write the rows of large deletions: at least one each. */
  private deletedKeys = 0;
  /** Timers also move the deleted keys of earlier rules: each passes at least one row of the history. */
  private unconverted = 0;

  /** @param retention the rule by which leaders compact the history */
  constructor(retention: Retention = { kind: "forever" }) {
    this.retention = retention;
    this.states[0] = this.reference.frozen();
  }

  get revision(): number {
    return this.reference.revision;
  }

  get compactRevision(): number {
    return this.reference.compactRevision;
  }

  /** Returns whether there are leases or sessions that have yet to expire. */
  get awaitsTimers(): boolean {
    return this.reference.nextTimerMs < Number.POSITIVE_INFINITY;
  }

  committed({ index, term, kind, timeMs, data, rules = 0 }: Entry): void {
    if (term !== this.term) this.restart(term);
    if (kind !== "command") return;
    const command = decodeCommand(data);
    demand(command !== undefined, "exactly once", () => `entry ${index} is no command`);
    const { body } = command;
    const isOfStore = body.kind === "timer" || (body.kind === "compact" && this.retention.kind !== "forever");
    const wasAsked = this.commands.committed(data, index, isOfStore && command.idempotency === null);
    demand(wasAsked, "exactly once", () => `no client has requested the ${body.kind} at ${index}, or not that often`);
    if (body.kind === "timer") this.checkTimer(index, timeMs);
    if (body.kind === "compact" && !this.commands.wasBegun(data)) this.checkCompaction(body.revision, timeMs);
    if (rules >= liveRules && !this.hasDrawn) {
      this.hasDrawn = true;
      this.unconverted = this.reference.revision > 1 ? this.reference.rows + 1 : 0;
      this.reference.continueLeases(drawLeaseSequence(index, timeMs, data));
    }
    const nextRevision = this.reference.revision + 1;
    const result = this.reference.apply(command, index, timeMs, rules < originRules);
    this.deletedKeys += this.reference.events(deletions, nextRevision).length;
    if (!this.madeAtMs.has(this.reference.revision)) this.madeAtMs.set(this.reference.revision, timeMs);
    this.expected.set(index, { result, reasons: this.reference.possibleReasons });
    this.states[index] = this.reference.frozen();
    this.earliestTimerMs = Math.min(this.earliestTimerMs, this.reference.nextTimerMs);
    const early = this.early.get(index);
    if (early !== undefined) this.compare(index, early);
    this.early.delete(index);
  }

  /** Checks the result of a command that a node has applied at an index. */
  applied(index: number, result: Uint8Array): void {
    if (this.expected.has(index)) this.compare(index, result);
    else this.early.set(index, result);
  }

  /** Checks the response to a read that sees all commands up to an index. */
  checkRead(query: Query, index: number, answer: Uint8Array): void {
    const state = this.states.findLast((known, at) => known !== undefined && at <= index);
    if (state === undefined) throw new Error("there is always a first state");
    if (query.kind === "status") {
      const told = decodeAnswer(answer);
      const { keys, leases } = state.status;
      const found = told?.status === "status" ? [told.revision, told.compactRevision, told.keys, told.leases] : [];
      const known = [state.revision, state.compactRevision, keys, leases];
      demand(found.join() === known.join(), "answers", () => `status ${found.join()} at ${index} is ${known.join()}`);
      return;
    }
    if (query.kind === "hash") return this.checkHash(query.revision, state, answer);
    const known = encodeAnswer(passed(state.answer(query), decodeAnswer(answer)));
    demand(
      equalBytes(known, answer),
      "answers",
      () =>
        `a ${query.kind} at ${index} is answered ${show(decodeAnswer(answer))} instead of ${show(decodeAnswer(known))}`,
    );
  }

  /**
   * Equal contents must have equal checksums, on all nodes and at all times. Different contents must have different
   * ones.
   */
  private checkHash(revision: number, state: ReferenceStore, answer: Uint8Array): void {
    const told = decodeAnswer(answer);
    const content = state.answer({ ...range("a", "c"), revision });
    if (told?.status !== "hash" || content.status !== "range") {
      const isRight = equalBytes(encodeAnswer(content), answer);
      demand(isRight, "answers", () => `a hash at ${revision} is answered ${show(told)}, a range ${show(content)}`);
      return;
    }
    const everything = show(content.range.items);
    const [hash, known] = [this.hashes.get(everything) ?? told.hash, this.contents.get(told.hash) ?? everything];
    demand(hash === told.hash, "answers", () => `${everything} has the hash ${told.hash}, and had ${hash}`);
    demand(known === everything, "answers", () => `${everything} has the hash of ${known}`);
    this.hashes.set(everything, told.hash);
    this.contents.set(told.hash, everything);
    const { compactRevision } = state;
    demand(told.compactRevision === compactRevision, "answers", () => `a hash tells of ${told.compactRevision}`);
  }

  /** The events that a watch must receive from a revision on. */
  events(request: WatchRequest, from: number): WatchEvent[] {
    return this.reference.events(request, from);
  }

  /** Returns whether automatic compaction has yet to delete some history. */
  get awaitsCompaction(): boolean {
    const { retention, revision, compactRevision } = this;
    switch (retention.kind) {
      case "forever":
        return false;
      case "age":
        return revision > Math.max(compactRevision, 1);
      case "revisions":
        return revision - compactRevision > retention.revisions + Math.ceil(retention.revisions / leastPart);
    }
  }

  /** Checks that a leader's compaction keeps the history within the retention limit. */
  private checkCompaction(compacted: number, timeMs: number): void {
    const { retention, revision } = this;
    if (retention.kind === "revisions") {
      const kept = revision - compacted;
      demand(kept >= retention.revisions, "timers", () => `a compaction keeps ${kept} revisions`);
    } else if (retention.kind === "age") {
      const ageMs = timeMs - (this.madeAtMs.get(compacted) ?? timeMs);
      demand(ageMs >= retention.ageMs, "timers", () => `what is compacted at ${compacted} is ${ageMs} ms old`);
    }
  }

  private compare(index: number, result: Uint8Array): void {
    const expected = this.expected.get(index);
    if (expected === undefined) throw new Error("nothing is expected there");
    const told = decodeResult(result);
    const isRefused = told?.status === "refused" && expected.result.status === "refused";
    const isReason = isRefused && expected.reasons.has(told.refusal.reason);
    demand(
      isReason || equalBytes(encodeResult(expected.result), result),
      "answers",
      () => `the command at ${index} is answered ${show(told)} instead of ${show(expected.result)}`,
    );
  }

  /**
   * A leader knows no timer before it commits its first entry. Afterwards it knows none that an earlier one has
   * completed.
   */
  private restart(term: number): void {
    this.term = term;
    this.earliestTimerMs = this.reference.nextTimerMs;
  }

  private checkTimer(index: number, timeMs: number): void {
    const isDue = this.earliestTimerMs <= timeMs || this.reference.rows > rowsAtOnce || this.deletedKeys > 0;
    const converts = !isDue && this.unconverted > 0;
    this.deletedKeys = Math.max(0, this.deletedKeys - 1);
    this.unconverted -= Number(converts);
    demand(isDue || converts, "timers", () => `nothing was due when the timer at ${index} was proposed`);
    // The proposer of the next timer knows the state after this one.
    this.earliestTimerMs = Number.POSITIVE_INFINITY;
  }
}

function show(value: unknown): string {
  return JSON.stringify(value, (_, inner: unknown) => (inner instanceof Uint8Array ? text(inner) : inner));
}

/**
 * The remaining time of a lease may be lower than in the reference, which only advances with commands, but never
 * higher.
 */
function passed(known: QueryAnswer, told: QueryAnswer | undefined): QueryAnswer {
  if (known.status !== "lease" || told?.status !== "lease" || known.lease === null || told.lease === null) return known;
  const remainingMs = Math.min(known.lease.remainingMs, told.lease.remainingMs);
  return { ...known, lease: { ...known.lease, remainingMs } };
}
