/**
 * Keeps the calls of a stub in order, each within its time.
 *
 * A stub gives its calls their turns one after another. So that this does not cost a round trip for each, the call whose
 * turn it is takes the calls directly behind it along, if all of them write or all of them read. Each finds its outcome
 * when its own turn comes. If it finds none, it has had no effect, and is sent again.
 *
 * A read shortly before a write can travel with the writes, in a "mixed" trip. The nodes then store its result as they
 * store that of a write, so only a method whose last result was short does that.
 */

import type { Target } from "../../group/base/target.ts";
import { ApiError, returning } from "../../group/base/errors.ts";
import { awaitUpTo } from "../../support/time/time.ts";
import { callerOf } from "../../group/routing/transport/caller.ts";
import { needsName } from "../calls/ids.ts";
import { withNewId } from "../calls/object-calls.ts";
import type { CommandAnswer } from "../../group/client/batch-rounds.ts";
import { clientOf } from "../../group/client/binding-clients.ts";
import {
  type Call,
  type CallResult,
  decodeResult,
  encodeCall,
  encodeWrite,
  mixedPrefix,
  nameOfCall,
  type Sent,
} from "../codec/call-codec.ts";

/** The leader has the results of a trip in memory at once, and each can have 1.5 MB. */
const firstCalls = 10;
/** While results are short, each trip can have `growth` times the calls of the last, up to `maxCalls`. */
const growth = 8;
const maxCalls = 1000;
/** The most bytes of the arguments of a trip, and of the results that are expected. */
const maxTripBytes = 1024 * 1024;
/** A call with longer arguments travels alone, so that no batch is refused for its size. */
const maxArgumentBytes = 64 * 1024;
/** The most bytes of the arguments and of the last result of a read in a mixed trip. */
const maxMixedBytes = 4096;
/** A longer series of reads is cheaper without the log. */
const maxMixedReads = 8;

export type PlainCall = Sent<Call> & { readonly args: Uint8Array };

/** Undefined for a call that has to be sent alone. */
type Outcome = CallResult | ApiError | undefined;

/** The turns of one stub. */
export class Turns {
  /** When the object has last answered a call. */
  answeredMs = 0;
  /** The most calls of the next trip. */
  tripCalls = firstCalls;
  /** The methods whose last trip had short results. Null once the leader has refused a mixed trip. */
  shortMethods: Set<string> | null = null;
  private last: { readonly turn: Turn; readonly released: Promise<true> } | undefined;

  /**
   * Starts `work` when the previous call has ended, or has called its `release`. Throws `timeout` if the time of the
   * call passes before.
   */
  async inOrder<Result>(turn: Turn, work: (release: () => void) => Promise<Result>): Promise<Result> {
    const [before, { promise: released, resolve }] = [this.last, Promise.withResolvers<true>()];
    if (before === undefined) [this.tripCalls, this.shortMethods] = [firstCalls, new Set()];
    else before.turn.next = turn;
    this.last = { turn, released };
    let isReleased = false;
    const release = (isAnswered = true): void => {
      if (isReleased) return;
      isReleased = true;
      if (isAnswered) this.answeredMs = Date.now();
      if (this.last?.turn === turn) this.last = undefined;
      resolve(true);
    };
    // The pause lets the calls that begin together join the first one.
    if (!(await (before === undefined || turn.awaitStart(before.released)))) {
      void before?.released.then(() => release(false));
      throw new ApiError("timeout", "The call was not sent, because earlier calls of its stub took all of its time.");
    }
    try {
      return await work(() => release());
    } catch (error) {
      if (error instanceof ApiError) release(false);
      throw error;
    } finally {
      release();
    }
  }
}

export interface TurnTime {
  readonly calledMs: number;
  readonly timeoutMs: number;
  /**
   * Whether the caller has set no timeout. The time then starts again with each answer to the stub, because a plain
   * stub serves any number of calls.
   */
  readonly isDefault: boolean;
}

export class Turn {
  next: Turn | undefined;
  private readonly turns: Turns;
  private readonly time: TurnTime;
  /** How much of its time the call has spent before its turn. */
  private waitedMs = 0;
  /** Undefined if the call must travel alone, or its turn has come. */
  private call: PlainCall | undefined;
  /** Set while the outcome of a joint trip waits for this turn. */
  private trip: { readonly outcomes: Promise<readonly Outcome[]>; readonly at: number } | undefined;

  constructor(turns: Turns, time: TurnTime, call: PlainCall | undefined) {
    this.turns = turns;
    this.time = time;
    this.call = call !== undefined && call.args.length <= maxArgumentBytes ? call : undefined;
  }

  /** Whether `send` may return a result. */
  get isShared(): boolean {
    return this.trip !== undefined || (this.call !== undefined && this.next?.call !== undefined);
  }

  /** The target with the time that the call had left at its turn. */
  limit(target: Target): Target {
    return this.waitedMs === 0 ? target : { ...target, timeoutMs: Math.max(1, target.timeoutMs - this.waitedMs) };
  }

  /** Returns false if the time has passed. No trip takes the call along after that. */
  async awaitStart(released: Promise<true>): Promise<boolean> {
    while (this.remainingMs > 0 && !(await awaitUpTo(released, this.remainingMs)));
    // A trip ends at the deadline of its first call, which is the earliest.
    if (this.trip !== undefined) await released;
    const { remainingMs } = this;
    this.waitedMs = this.time.timeoutMs - remainingMs;
    if (remainingMs > 0 || this.trip !== undefined) return true;
    this.call = undefined;
    return false;
  }

  /** Returns undefined if the call has to be sent alone. */
  async send(left: () => Target): Promise<CallResult | undefined> {
    if (this.trip === undefined) await this.takeOthersAlong(left);
    const { trip } = this;
    [this.trip, this.call] = [undefined, undefined];
    const outcome = trip && (await trip.outcomes)[trip.at];
    if (outcome instanceof ApiError) throw outcome;
    return outcome;
  }

  private get remainingMs(): number {
    const { calledMs, timeoutMs, isDefault } = this.time;
    const sinceMs = isDefault ? Math.max(calledMs, this.turns.answeredMs) : calledMs;
    // A timer takes a whole number, and requests and objects have different clocks.
    return Math.min(timeoutMs, Math.ceil(sinceMs + timeoutMs - Date.now()));
  }

  private async takeOthersAlong(left: () => Target): Promise<void> {
    const cluster = clientOf(left());
    await cluster.mayBeRead(left(), this.call?.method ?? "");
    const { readMethods, keepsResults } = cluster.classTraits;
    if (readMethods === undefined) return;
    const isRead = this.isQuery(readMethods);
    // The retry of a batch would run a call without a kept result again, after the later ones.
    if (!isRead && !keepsResults) return;
    const [turns, calls]: [Turn[], PlainCall[]] = [[], []];
    // The trip would fail a call with a much later deadline before its time.
    const maxRemainingMs = 1.25 * this.remainingMs;
    // Reads that are not bundled share the six calls of their request, so more of them would only wait there.
    const most = isRead && !callerOf(left()).isWorker ? firstCalls : this.turns.tripCalls;
    let bytes = 0;
    for (let turn = this as Turn | undefined; turn?.call !== undefined; turn = turn.next) {
      if (turn.isQuery(readMethods) !== isRead || turn.remainingMs > maxRemainingMs) break;
      if (turns.length >= most || bytes >= maxTripBytes) break;
      bytes += turn.call.args.length;
      turns.push(turn);
      calls.push(turn.call);
    }
    // A single read has a trip too, which measures its result.
    if (turns.length < (isRead ? 1 : 2)) return;
    const isMixed = !isRead && calls.some(({ method }) => readMethods.includes(method));
    const outcomes = (isRead ? readAll(left(), calls) : writeAll(left(), calls, isMixed)).then((trip) => {
      const fitting = Math.min(maxCalls, growth * calls.length, maxTripBytes / trip.maxResultBytes);
      const unsent = turns.filter((_, at) => trip.outcomes[at] === undefined);
      this.turns.tripCalls = Math.max(firstCalls, unsent.length > 0 ? calls.length - unsent.length : fitting);
      for (const turn of unsent) turn.trip = undefined;
      if (isMixed && unsent.length > 0) this.turns.shortMethods = null;
      const change = trip.maxResultBytes <= maxMixedBytes ? "add" : "delete";
      for (const { method } of calls) this.turns.shortMethods?.[change](method);
      return trip.outcomes;
    });
    for (const [at, turn] of turns.entries()) turn.trip = { outcomes, at };
  }

  /** Whether the call is a read that travels without the writes. */
  private isQuery(reads: readonly string[]): boolean {
    const { call } = this;
    if (call === undefined || !reads.includes(call.method)) return false;
    if (call.args.length > maxMixedBytes || this.turns.shortMethods?.has(call.method) !== true) return true;
    for (let [turn, left] = [this.next, maxMixedReads]; turn?.call !== undefined && left-- > 0; turn = turn.next) {
      if (!reads.includes(turn.call.method)) return false;
    }
    return true;
  }
}

interface Trip {
  readonly outcomes: readonly Outcome[];
  readonly maxResultBytes: number;
}

function tripOf(outcomes: readonly Outcome[], answers: readonly CommandAnswer[]): Trip {
  return {
    outcomes,
    maxResultBytes: Math.max(1, ...answers.map((one) => ("body" in one ? one.body.length : Infinity))),
  };
}

/** Reads at the same time, and accepts the results up to the first one that shows an earlier state than the one before. */
async function readAll(target: Target, calls: readonly PlainCall[]): Promise<Trip> {
  const cluster = clientOf(target);
  const answers = await Promise.all(calls.map((call) => cluster.query(target, encodeCall(call)).catch(returning())));
  const outcomes: Outcome[] = [];
  let lastIndex = 0;
  for (const answer of answers) {
    if (answer instanceof ApiError) return tripOf(outcomes.length === 0 ? [answer] : outcomes, answers);
    const [result, index] = [decodeResult(answer.body), Number(answer.position.index)];
    if (index < lastIndex || result.kind === "notARead" || lacksName(result)) break;
    outcomes.push(result);
    lastIndex = index;
  }
  return tripOf(outcomes, answers);
}

async function writeAll(target: Target, calls: readonly PlainCall[], isMixed: boolean): Promise<Trip> {
  const commands = calls.map((call) => withNewId(target, { ...call, isMixed }));
  const name = nameOfCall((commands[0] as (typeof commands)[number]).id);
  const { answers } = await clientOf(target).proposeLines(target, commands.map(encodeWrite), name);
  const results = answers.map((answer) => {
    if (answer instanceof ApiError) return answer;
    const result = decodeResult(answer.body);
    // This refusal is not kept, so an earlier attempt can still arrive after it.
    if (result.kind !== "notARead" || !answer.ambiguous) return result;
    return new ApiError("unavailable", "The object is full. The call may still take effect.", { ambiguous: true });
  });
  const lastAccepted = results.findLastIndex((one) => (one instanceof ApiError ? one.ambiguous : !isRefusal(one)));
  const outcomes = results.map((result, at) => {
    if (result instanceof ApiError) return at === 0 || at <= lastAccepted ? result : undefined;
    if (!isRefusal(result)) return result;
    // The caller would repeat the call, which must not happen after a later one.
    if (at < lastAccepted) return new ApiError("unavailable", "The object was not ready for the call. Call again.");
    return at === 0 && lacksName(result) ? result : undefined;
  });
  return tripOf(outcomes, answers);
}

/** Whether the call has not run, because the object needs its name, or takes no mixed trip. */
function isRefusal(result: CallResult): boolean {
  if (result.kind === "notARead" || lacksName(result)) return true;
  return (
    result.kind === "threw" &&
    result.error instanceof TypeError &&
    result.error.message.startsWith(`There is no method ${mixedPrefix}`)
  );
}

function lacksName(result: CallResult): boolean {
  return result.kind === "threw" && needsName(result.error);
}
