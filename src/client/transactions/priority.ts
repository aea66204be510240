/**
 * Gives a transaction or update that keeps losing conflicts its turn.
 *
 * A commit succeeds only if no other one has come since its read, so a distant caller loses to near ones every time. After two
 * losses it puts a turn key beside each contested key, in the entry that also reads them. Every commit requires that no other
 * caller has a turn at its keys. The first request to arrive gets a free turn, however far it has come. Turns affect only which
 * caller wins: the compares of the reads still guard each commit, so a turn may expire or be unavailable without harm.
 */

import type { Api } from "../transport/api.ts";
import { type Call, Commit } from "./commit.ts";
import { RaftError } from "../base/errors.ts";
import { companionOf, type KeyId, keyOf } from "../base/key-id.ts";
import { pause } from "../base/limit.ts";
import { outlive } from "../base/outlive.ts";
import { entriesIn, type Reads } from "../keys/reading.ts";
import type { Compare, Operation, Txn } from "../base/types.ts";
import { transact } from "../keys/writing.ts";

const lossesBeforePriority = 2;
const maxPriorityKeys = 16;
/** Keys that agree in so many bytes share a turn, so that its key is never too long. */
const maxNameBytes = 256;
/** The turn of a caller that has died blocks the others for at most this long. */
const maxPriorityMs = 15_000;
const pauseStepMs = 250;
const maxPauseMs = 3000;

/** The turns of one call. */
export class Priority {
  /** False once the store has forbidden the turn keys. Before 0.4.0, a token with prefixes had no keys below `_raft/`. */
  areAllowed = true;
  losses = 0;
  readonly #api: Api;
  readonly #call: Call;
  readonly #callers: () => number;
  #keys: { readonly name: KeyId; readonly value: string; readonly revision: number }[] = [];
  #waits = 0;
  #startMs = Date.now();
  /** How long the last run took, with its commit. */
  #runMs = 0;

  /** @param callers returns the number of calls that wait for this one's commit, including itself */
  constructor(api: Api, call: Call, callers = () => 1) {
    this.#callers = callers;
    this.#api = api;
    this.#call = call;
  }

  /**
   * Waits after a lost conflict until the next run should begin. If that run has a turn, returns the entries of `wanted`.
   *
   * @param contested empty for a caller that only writes. If those took turns, they would block each other from then on
   */
  async afterLoss(contested: readonly KeyId[], wanted: readonly KeyId[]): Promise<Reads | undefined> {
    this.losses += 1;
    this.#runMs = Date.now() - this.#startMs;
    const isDue = this.losses >= lossesBeforePriority && this.areAllowed && contested.length > 0;
    // A caller that has lost in spite of its turn, as to a plain put, leaves time for the others.
    if (!isDue || this.losses > lossesBeforePriority) await this.#pause();
    const reads = isDue ? await this.#take(namesOf(contested).slice(0, maxPriorityKeys), wanted) : undefined;
    this.#startMs = Date.now();
    return reads;
  }

  /** Compares that hold unless another caller has a turn at one of these keys. */
  guards(ids: readonly KeyId[]): Compare[] {
    return (this.areAllowed ? namesOf(ids) : []).map((name) => {
      const own = this.#keys.find((key) => key.name === name)?.revision ?? 0;
      return { key: priorityKey(name), target: "modRevision", op: "<", to: own + 1 };
    });
  }

  /** Returns a write that takes the turn within a commit, and a compare by which later lines see that it has happened. */
  takeInCommit(id: KeyId): { readonly take: Operation; readonly isTaken: Compare } {
    const [name, value] = [nameOf(id), this.#api.nextKey()];
    this.#keys.push({ name, value, revision: 0 });
    return { take: this.#put(name, value), isTaken: { key: priorityKey(name), target: "value", to: value } };
  }

  /** Returns a commit of the lines that also ends the turns, whether the lines succeed or not. */
  commit(lines: readonly Txn[]): Commit {
    return new Commit(this.#api, [...lines, ...this.#ending()]);
  }

  /** Ends the turns of a run that commits nothing. If that fails, they expire. */
  release(): void {
    for (const txn of this.#ending()) outlive(transact(this.#api, txn, { timeoutMs: 2000 })).catch(() => {});
  }

  #ending(): Txn[] {
    const success = this.#keys.splice(0).map(({ name, value }): Operation => {
      const key = priorityKey(name);
      return { txn: { if: [{ key, target: "value", to: value }], success: [{ delete: { key } }] } };
    });
    return success.length === 0 ? [] : [{ success }];
  }

  /** Takes all turns or none, so that two callers never wait for each other. */
  async #take(names: readonly KeyId[], wanted: readonly KeyId[]): Promise<Reads | undefined> {
    const value = this.#api.nextKey();
    const success = [
      ...wanted.map((id) => ({ get: { key: keyOf(id) } })),
      ...names.map((name) => this.#put(name, value)),
    ];
    try {
      for (; ; await this.#pause()) {
        const { succeeded, results, revision } = await transact(
          this.#api,
          { if: this.guards(names), success },
          this.#call,
        );
        if (!succeeded) continue;
        this.#keys = names.map((name) => ({ name, value, revision }));
        return { revision, entries: entriesIn(results, wanted) };
      }
    } catch (error) {
      if (!(error instanceof RaftError)) throw error;
      // The key may exceed a quota, so the caller competes without a turn. Its next read reports an outage.
      return undefined;
    }
  }

  #put(name: KeyId, value: string): Operation {
    return {
      put: { key: priorityKey(name), value, ttlMs: Math.ceil(Math.min(maxPriorityMs, 1000 + 2 * this.#runMs)) },
    };
  }

  /**
   * The pause grows slowly, and not with the caller's distance. With an exponential backoff, the caller that has waited longest
   * would try least often. A commit for many calls tries as often as they would together.
   */
  async #pause(): Promise<void> {
    this.#waits += 1;
    const steps = Math.ceil(this.#waits / Math.max(1, this.#callers()));
    await pause(Math.random() * Math.min(maxPauseMs, pauseStepMs * steps), this.#call.signal);
  }
}

/** The error of a call whose time is over while no commit is under way. */
export function conflictTimeout(): RaftError {
  const advice = "If the function itself writes these keys through the client, it conflicts with itself in every run.";
  return new RaftError(
    "timeout",
    `Other writes kept changing what the function had read, so its result was not written. ${advice}`,
  );
}

function nameOf(id: KeyId): KeyId {
  return id.slice(0, 2 * maxNameBytes);
}

function namesOf(ids: readonly KeyId[]): KeyId[] {
  return [...new Set(ids.map(nameOf))];
}

function priorityKey(name: KeyId): Uint8Array {
  return companionOf(name, "turn");
}
