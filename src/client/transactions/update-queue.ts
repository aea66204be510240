/**
 * Lets the concurrent updates of a key in one isolate share their requests.
 *
 * Suppose that 100 requests call `raft.update("counter", …)` at once. If each read and committed by itself, 99 would
 * lose and start again. So they join a queue, in which one caller is the "sender". It reads the key, passes the value
 * through the function of each waiting caller, which is a "step", and commits all steps together as a "round"
 * (`update-round.ts`).
 *
 * In a Worker the callers belong to different requests. A request can't use the timers, signals or responses of
 * another, and may be canceled at any `await` without a trace. So the callers share only data and wake each other
 * through promises, each runs its own function, and every wait for another caller has a timer.
 */

import type { Api } from "../transport/api.ts";
import type { Call } from "./commit.ts";
import { endedError, isAccessLost, isTransient, RaftError, withEarlier } from "../base/errors.ts";
import { withAmbiguity } from "../transport/http.ts";
import type { KeyId } from "../base/key-id.ts";
import { pause } from "../base/limit.ts";
import { readKeys } from "../keys/reading.ts";
import type { Receipt } from "./receipt.ts";
import { conflictTimeout, Priority } from "./priority.ts";
import type { ClientEntry } from "../base/types.ts";
import { type Link, type Outcome, Round, type Step } from "./update-round.ts";
import type { BatchResult } from "../keys/writing.ts";

/** The interval at which a waiting caller counts a "beat", by which the others see that its request is still alive. */
const beatMs = 400;
/**
 * How long the callers wait for a sender without beats before they replace it. It is also how long a round waits for a
 * caller's function before it commits without that step.
 */
const patienceMs = 1000;
/**
 * A round takes no further steps after this time. The sender may hold a priority key (`priority.ts`), which keeps other
 * commits off the key, and the round must commit before that expires.
 */
const maxRoundMs = 500;
const maxRoundLines = 250;
/**
 * A round takes no further steps once its values have this size. The commit is one batch, which may have 8 MiB. It has
 * each value up to three times: in a write, in the compare of the next step, and in the result that is stored for an
 * idempotency key.
 */
const maxRoundBytes = 1024 * 1024;
/**
 * A queue is never removed if all its callers are canceled. So beyond this number, the oldest one is dropped from the
 * map, and gets no new callers.
 */
const maxQueues = 1000;

/**
 * Identifies the clients whose updates may share a queue. Clients that agree in both fields use the same store and
 * group, and write with the same rights and as the same author.
 */
export interface Sharing {
  readonly route: object;
  readonly settings: string;
}

/** The queues, first by `Sharing.route`, and then by `Sharing.settings` and the updated key. */
const queues = new WeakMap<object, Map<string, Queue>>();

class Queue {
  /**
   * The message of the last sender's temporary error. The waiting callers may run out of time without having made a
   * request, and add it to their own errors.
   */
  failure: string | undefined;
  /** The callers that have proved to be alive since the last `rollCall`, by adding themselves again. */
  readonly callers = new Set<Caller>();
  sender: Sender | undefined;
  maxLines = maxRoundLines;
  /** `joined` counts all callers that have ever joined, and `size` counts the callers that have not left yet. */
  joined = 0;
  size = 0;

  /** Empties `callers` and wakes them. Each one adds itself again, unless its request was canceled. */
  rollCall(): void {
    for (const caller of this.callers) caller.wake();
    this.callers.clear();
  }
}

/** Returns the result of the step once it is committed. The step runs again after a conflict. */
export async function inQueue(update: Update, sharing: Sharing): Promise<unknown> {
  const [route, name] = [canWakeOtherRequests() ? sharing.route : {}, `${sharing.settings} ${update.id}`];
  const named = queues.getOrInsertComputed(route, () => new Map());
  const queue = named.getOrInsertComputed(name, () => new Queue());
  if (named.size > maxQueues) named.delete(named.keys().next().value ?? "");
  queue.size += 1;
  try {
    const outcome = await new Caller(update, queue).wait();
    if ("error" in outcome) throw outcome.error;
    return outcome.result;
  } finally {
    queue.size -= 1;
    if (queue.size === 0 && named.get(name) === queue) named.delete(name);
  }
}

/** With a compatibility date before 2024-10-14, a promise continues in the request that resolves it, and not in its own. */
function canWakeOtherRequests(): boolean {
  const { Cloudflare } = globalThis as { Cloudflare?: { compatibilityFlags?: Record<string, boolean> } };
  return Cloudflare?.compatibilityFlags?.["handle_cross_request_promise_resolution"] !== false;
}

interface Update {
  readonly api: Api;
  readonly call: Call;
  readonly id: KeyId;
  readonly step: (entry: ClientEntry | null) => Promise<Step>;
  readonly receipt: Receipt | undefined;
}

/** One call of `update`. Other requests may set its fields and call `wake`. */
class Caller {
  readonly update: Update;
  readonly number: number;
  queue: Queue;
  outcome: Outcome | undefined;
  /** The sender's request to run the function. */
  offer: { readonly entry: ClientEntry | null; readonly reply: (step: Step) => void } | undefined;
  /** The round with this caller's write, until its outcome is known. If its sender goes away, this caller sends it again. */
  sent: Round<Caller> | undefined;
  beats = 0;
  hasLost = false;
  wake = (): void => {};
  #running: Promise<void> | undefined;
  #watched: { readonly sender: Caller; readonly beats: number; readonly sinceMs: number } | undefined;

  constructor(update: Update, queue: Queue) {
    this.update = update;
    this.queue = queue;
    queue.joined += 1;
    this.number = queue.joined;
  }

  async wait(): Promise<Outcome> {
    const { signal } = this.update.call;
    while (this.outcome === undefined && !signal.aborted) {
      const woken = pause<void>(beatMs, signal, (wake) => (this.wake = wake));
      this.beats += 1;
      this.queue.callers.add(this);
      if (this.#running === undefined) this.#act();
      await woken;
    }
    const outcome = this.fail(
      this.hasLost && !this.#isSent()
        ? conflictTimeout()
        : withEarlier(endedError(undefined, this.#isSent()), this.queue.failure),
    );
    this.leave();
    return outcome;
  }

  /** Does nothing to a caller that already has its outcome. */
  fail(error: unknown): Outcome {
    this.outcome ??= { error: error instanceof RaftError ? withAmbiguity(error, this.#isSent()) : error };
    this.wake();
    return this.outcome;
  }

  /** A caller that is not done goes on in a queue of its own. */
  leave(): void {
    const { queue } = this;
    [this.queue, this.offer] = [Object.assign(new Queue(), { joined: this.number }), undefined];
    queue.callers.delete(this);
    if (queue.sender?.owner !== this) return;
    queue.sender = undefined;
    queue.rollCall();
  }

  #isSent(): boolean {
    return this.sent !== undefined;
  }

  #act(): void {
    const { offer, queue } = this;
    if (offer !== undefined) {
      const { entry, reply } = offer;
      this.offer = undefined;
      this.#running = this.update
        .step(entry)
        .then(reply, (error: unknown) => reply({ writes: [], entry, error }))
        .finally(() => {
          this.#running = undefined;
          this.wake();
        });
    } else if (this.#lacksSender()) {
      queue.sender = new Sender(this);
      void queue.sender.run();
    }
  }

  /**
   * Whether the queue has no sender, or one that seems to be canceled. It looks for a change in the sender's beats and
   * not at a timestamp, because the clocks of two requests need not agree.
   */
  #lacksSender(): boolean {
    const sender = this.queue.sender?.owner;
    if (sender === undefined) return true;
    if (this.#watched?.sender !== sender || this.#watched.beats !== sender.beats) {
      this.#watched = { sender, beats: sender.beats, sinceMs: Date.now() };
    }
    return Date.now() - this.#watched.sinceMs > patienceMs;
  }
}

/** Makes the requests of a queue in the request of one caller, until that caller is done or has been replaced. */
class Sender {
  readonly owner: Caller;
  readonly #queue: Queue;
  readonly #priority: Priority;

  constructor(owner: Caller) {
    this.owner = owner;
    this.#queue = owner.queue;
    this.#priority = new Priority(owner.update.api, owner.update.call, () => this.#queue.callers.size);
  }

  async run(): Promise<void> {
    try {
      for (let hasLost = false; this.#isInCharge(); this.#priority.release()) {
        const round: Round<Caller> | undefined = this.owner.sent ?? (await this.#prepare(hasLost));
        hasLost = round !== undefined && !(await this.#commit(round));
      }
    } catch (error) {
      if (!this.#isInCharge()) return;
      if (error instanceof RaftError && isTransient(error)) this.#queue.failure = error.message;
      // Any other error may be due to the time or the request of this caller, so the next one tries for itself.
      for (const caller of [this.owner, ...(isAccessLost(error) ? this.#queue.callers : [])]) caller.fail(error);
    } finally {
      this.#priority.release();
    }
  }

  #isInCharge(): boolean {
    const { owner } = this;
    return this.#queue.sender === this && owner.outcome === undefined && !owner.update.call.signal.aborted;
  }

  /**
   * Reads the key, unless the request that took priority has done so, and opens a round with the steps of the waiting
   * callers.
   */
  async #prepare(hasLost: boolean): Promise<Round<Caller> | undefined> {
    const [queue, { api, call, id }] = [this.#queue, this.owner.update];
    // The updates of one `Promise.all` join before the read.
    await Promise.resolve();
    const { joined } = queue;
    const reads = hasLost ? await this.#priority.afterLoss([id], [id]) : undefined;
    if (reads === undefined) queue.rollCall();
    const stored = (reads ?? (await readKeys(api, [id], call))).entries.get(id) ?? null;
    const links: Link<Caller>[] = [];
    const [endMs, maxLines] = [Date.now() + maxRoundMs, this.#priority.areAllowed ? queue.maxLines : 1];
    let [entry, bytes] = [stored, 0];
    for (const caller of [...queue.callers].toSorted((one, other) => one.number - other.number)) {
      if (!this.#isInCharge()) return undefined;
      const step = await this.#ask(caller, entry);
      if (step !== undefined) {
        links.push({ caller, step, receipt: caller.update.receipt, isLate: caller.number > joined });
        ({ entry } = step);
        bytes += entry?.valueBytes ?? 0;
      }
      if (links.length >= maxLines || bytes > maxRoundBytes || Date.now() > endMs) break;
    }
    // A caller that has left meanwhile was told that nothing is written, and the later steps build on its step.
    const left = links.findIndex(({ caller }) => !this.#isWaiting(caller));
    if (!this.#isInCharge()) return undefined;
    const round = new Round(id, stored, left < 0 ? links : links.slice(0, left), this.#priority);
    for (const { caller } of round.writers) caller.sent = round;
    return round;
  }

  #isWaiting(caller: Caller): boolean {
    return caller.queue === this.#queue && caller.outcome === undefined && caller.sent === undefined;
  }

  /** Has a caller run its function. Undefined if the caller has left, or has to leave because it holds up others. */
  async #ask(caller: Caller, entry: ClientEntry | null): Promise<Step | undefined> {
    if (!this.#isWaiting(caller)) return undefined;
    const replied = new Promise<Step>((reply) => (caller.offer = { entry, reply }));
    caller.wake();
    for (;;) {
      const step = await pause<Step>(
        patienceMs,
        this.owner.update.call.signal,
        (resolve) => void replied.then(resolve),
      );
      if (step !== undefined || !this.#isInCharge() || !this.#isWaiting(caller)) return step;
      if (caller !== this.owner || this.#queue.callers.size > 1) break;
    }
    caller.leave();
    return undefined;
  }

  /** Sends a round, and gives its callers their outcomes. Returns false after a conflict. */
  async #commit(round: Round<Caller>): Promise<boolean> {
    const [queue, { api, call }] = [this.#queue, this.owner.update];
    const close = (): void => {
      for (const { caller } of round.writers) caller.sent = undefined;
    };
    const results = await (round.commit?.send(api, call) ?? Promise.resolve([])).catch((error: unknown) => {
      if (!(error instanceof RaftError) || error.ambiguous) throw error;
      const isOfSender = isTransient(error) || call.signal.aborted || "platform" in error.facts;
      if (!isOfSender) return [error];
      if (queue.sender === this) close();
      throw error;
    });
    // A successor may have sent the round again, and its attempt may succeed although this one was refused.
    if (!this.#isInCharge()) return true;
    close();
    queue.failure = undefined;
    const outcomes = round.outcomes(this.#narrow(round, results));
    for (const { caller } of round.links) caller.update.api.follow(api);
    // A caller without a write in this round may have one in a later round by now.
    for (const [caller, outcome] of outcomes) if (this.#isWaiting(caller)) caller.outcome = outcome;
    const hasLost = outcomes.size < round.links.length && isConflict(results[0]);
    for (const caller of queue.callers) caller.hasLost ||= hasLost;
    queue.rollCall();
    return !hasLost;
  }

  /**
   * Handles a refusal of the first line. Its cause may be another line, which makes the whole request invalid, or the
   * priority key. The rounds then get shorter, until the refusal is certainly that of one caller. Returns the results
   * that count.
   */
  #narrow({ writers }: Round<Caller>, results: readonly BatchResult[]): readonly BatchResult[] {
    const [queue, [first]] = [this.#queue, results];
    if (!(first instanceof RaftError) || first.ambiguous) {
      queue.maxLines = Math.min(maxRoundLines, 2 * queue.maxLines);
      return results;
    }
    if (first.code === "forbidden" && this.#priority.areAllowed) this.#priority.areAllowed = false;
    else if (writers.length > 1) queue.maxLines = Math.ceil(writers.length / 4);
    else return results;
    return [];
  }
}

function isConflict(result: BatchResult | undefined): boolean {
  return result !== undefined && "succeeded" in result && !result.succeeded;
}
