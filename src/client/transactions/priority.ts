/**
 * Gives priority to a transaction or update that keeps losing conflicts.
 *
 * A commit succeeds only if no other one has changed its keys since its read. A caller whose round trip takes 200 ms
 * therefore loses to callers that need 10 ms every time. So after two losses it puts a "priority key" beside each of up
 * to 16 contested keys, in the same request that reads keys for its next run. The commits of transactions and updates
 * have "guards", compares that fail while another caller has a priority key there. If priority is free, the first
 * request to arrive gets it, however distant its sender is.
 *
 * Priority affects only which caller wins. The compares of the reads still protect each commit, so a priority key may
 * expire or be unavailable without harm.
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
/** Keys that agree in this many bytes share one priority key, so that its name is never too long. */
const maxNameBytes = 256;
/** The longest TTL of a priority key, and so how long a caller that has died can block the others. */
const maxPriorityMs = 15_000;
const pauseStepMs = 250;
const maxPauseMs = 3000;

export class Priority {
  /** False once the store has forbidden the priority keys to this token. */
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
   * Waits after a lost conflict until the next run should begin. If that run gets priority, the same request reads the
   * keys in `wanted`, and their entries are returned.
   *
   * @param contested the keys at which to take priority. It is empty for a caller that only writes. If such callers
   * took priority, they would block each other from then on
   */
  async afterLoss(contested: readonly KeyId[], wanted: readonly KeyId[]): Promise<Reads | undefined> {
    this.losses += 1;
    this.#runMs = Date.now() - this.#startMs;
    const isDue = this.losses >= lossesBeforePriority && this.areAllowed && contested.length > 0;
    // A caller that has lost in spite of its priority, for example to a plain put, pauses to leave time for the others.
    if (!isDue || this.losses > lossesBeforePriority) await this.#pause();
    const reads = isDue ? await this.#take(namesOf(contested).slice(0, maxPriorityKeys), wanted) : undefined;
    this.#startMs = Date.now();
    return reads;
  }

  /** Returns compares that hold unless another caller has priority at one of these keys. */
  guards(ids: readonly KeyId[]): Compare[] {
    return (this.areAllowed ? namesOf(ids) : []).map((name) => {
      const own = this.#keys.find((key) => key.name === name)?.revision ?? 0;
      return { key: priorityKey(name), target: "modRevision", op: "<", to: own + 1 };
    });
  }

  /**
   * Returns a write that takes priority at a key within a commit. A commit is a batch of transactions, its "lines", and
   * later lines can check with `isTaken` that this write has happened.
   */
  takeInCommit(id: KeyId): { readonly take: Operation; readonly isTaken: Compare } {
    const [name, value] = [nameOf(id), this.#api.nextKey()];
    this.#keys.push({ name, value, revision: 0 });
    return { take: this.#put(name, value), isTaken: { key: priorityKey(name), target: "value", to: value } };
  }

  /** Returns a commit of the lines that also deletes this call's priority keys, whether the lines succeed or not. */
  commit(lines: readonly Txn[]): Commit {
    return new Commit(this.#api, [...lines, ...this.#ending()]);
  }

  /** Deletes the priority keys of a run that commits nothing. If that fails, they expire. */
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

  /** Takes priority at all keys or at none, so that two callers never wait for each other. */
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
      // The priority key may exceed a quota, so the caller competes without priority. Its next read reports an outage.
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
