/**
 * Concurrent clients that record their reads, writes and locks.
 *
 * Three clients use the same two keys, and two compete for one lock. Calls are recorded with their start, their end and
 * their result, so that the round can test the history for linearizability. Failures that prove nothing, such as a
 * failed read, are left out. A write whose outcome is unknown has the `completion` null: it may have taken effect at
 * any later time, or never.
 */

import { type RaftClient, RaftError } from "../../../client/index.ts";
import type { Operation } from "../../linearizability/history.ts";
import type { KeyValueAnswer, KeyValueCall } from "../../linearizability/key-value-call.ts";
import type { LockAnswer, LockCall } from "../../linearizability/lock-model.ts";
import { pause } from "../../../support/time/time.ts";
import { messageOf } from "../exit.ts";
import type { Scratch } from "./scratch.ts";

export type KeyOperation = Operation<KeyValueCall, KeyValueAnswer>;
export type LockOperation = Operation<LockCall, LockAnswer>;

const keyClients = 3;
const lockClients = 2;
const keyCount = 2;
/** How long each client pauses after a call. The pause limits the number of requests, and so the cost of a check. */
const thinkMs = 150;
export const maxCallsPerSecond = ((keyClients + lockClients) * 1000) / thinkMs;
const lockTtlMs = 6000;

export class Workload {
  readonly operations: KeyOperation[] = [];
  readonly lockOperations: LockOperation[] = [];
  /** The acknowledged puts, in the order of their responses. */
  readonly acknowledged: { readonly invokedAtMs: number; readonly atMs: number }[] = [];
  lastError = "";
  private readonly prefix: string;
  private readonly signal: AbortSignal;
  private readonly running: Promise<unknown>;
  private isStopped = false;

  constructor(scratch: Scratch, prefix: string) {
    this.prefix = prefix;
    this.signal = scratch.signal;
    this.running = Promise.all([
      ...Array.from({ length: keyClients }, (_, at) => this.useKeys(scratch.client(), `c${at + 1}`)),
      ...Array.from({ length: lockClients }, (_, at) => this.useLock(scratch.client(), `l${at + 1}`)),
    ]);
  }

  /** Stops the clients, and waits until the calls in progress have ended. */
  async stop(): Promise<void> {
    this.isStopped = true;
    await this.running;
  }

  private get isRunning(): boolean {
    return !this.isStopped && !this.signal.aborted;
  }

  private async useKeys(client: RaftClient, name: string): Promise<void> {
    const revisions = new Map<string, number>();
    for (let count = 1; this.isRunning; count += 1) {
      const key = `${this.prefix}k${Math.floor(Math.random() * keyCount)}`;
      const call = drawCall(key, `${name}-${count}`, revisions.get(key));
      const invokedAtMs = performance.now();
      try {
        const answer = await send(client, call, this.signal);
        const atMs = performance.now();
        this.operations.push({ client: name, call, invokedAtMs, completion: { atMs, answer } });
        if (answer.kind === "written") this.acknowledged.push({ invokedAtMs, atMs });
        const revision = answer.kind === "read" ? answer.seen?.revision : undefined;
        if (revision !== undefined) revisions.set(key, revision);
      } catch (error) {
        const mayHaveWritten = this.noteError(error) && call.kind !== "get";
        if (mayHaveWritten) this.operations.push({ client: name, call, invokedAtMs, completion: null });
      }
      await pause(thinkMs);
    }
  }

  private async useLock(client: RaftClient, name: string): Promise<void> {
    for (let count = 1; this.isRunning; count += 1) {
      await this.holdOnce(client, name, { lock: `${this.prefix}lock`, owner: `${name}-${count}` });
      await pause(thinkMs * (1 + Math.random()));
    }
  }

  /**
   * Tries to acquire the lock, keeps it for a moment, and releases it. A refusal is not recorded, because it does not
   * prove that the lock had a holder: an earlier candidate that is just leaving the queue causes one, too.
   */
  private async holdOnce(client: RaftClient, name: string, ids: Omit<LockCall, "kind">): Promise<void> {
    const { signal } = this;
    const record = (kind: LockCall["kind"], invokedAtMs: number, answer?: LockAnswer): void => {
      const completion = answer === undefined ? null : { atMs: performance.now(), answer };
      this.lockOperations.push({ client: name, call: { kind, ...ids }, invokedAtMs, completion });
    };
    const startMs = performance.now();
    const held = await client.lock(ids.lock, { ttlMs: lockTtlMs, signal }).catch((error: unknown) => {
      // The call may have acquired the lock. But no client acts as its holder, and it only keeps others out, so the
      // history needs no record of it.
      this.noteError(error);
    });
    if (held?.held !== true) return;
    record("acquire", startMs, { kind: "granted", token: held.token });
    await pause(2 * thinkMs);
    const releaseMs = performance.now();
    const isReleased = await client.unlock(ids.lock, held, { signal }).catch((error: unknown) => {
      this.noteError(error);
    });
    // If a retry of the release finds no holder, the first attempt may have succeeded. So only a success is a known
    // outcome.
    record("release", releaseMs, isReleased === true ? { kind: "released" } : undefined);
    if (isReleased !== true && releaseMs > startMs + lockTtlMs) record("expire", startMs + lockTtlMs);
  }

  /** Records the error of a failed call, and returns whether that call may still have taken effect. */
  private noteError(error: unknown): boolean {
    this.lastError = messageOf(error);
    return !(error instanceof RaftError) || error.ambiguous;
  }
}

/**
 * Chooses a random call. Each put has a unique value, so that the value in a read or in a watch's change identifies its
 * write.
 */
function drawCall(key: string, value: string, revision: number | undefined): KeyValueCall {
  const draw = Math.random();
  if (draw < 0.45) return { kind: "get", key };
  if (draw < 0.5) return { kind: "delete", key };
  return { kind: "put", key, value, ...(draw < 0.7 && revision !== undefined && { condition: { revision } }) };
}

async function send(client: RaftClient, call: KeyValueCall, signal: AbortSignal): Promise<KeyValueAnswer> {
  if (call.kind === "get") {
    const entry = await client.get(call.key, { signal });
    const seen = entry && { value: new TextDecoder().decode(entry.value ?? undefined), revision: entry.modRevision };
    return { kind: "read", seen };
  }
  if (call.kind === "delete") {
    const { deleted, revision } = await client.delete(call.key, { signal });
    return deleted === 0 ? { kind: "missing" } : { kind: "written", revision };
  }
  if (call.kind !== "put") throw new TypeError(`the workload draws no ${call.kind}`);
  const { key, value, condition } = call;
  const wanted = condition !== undefined && "revision" in condition && { ifRevision: condition.revision };
  try {
    return { kind: "written", revision: (await client.put(key, value, { ...wanted, signal })).revision };
  } catch (error) {
    const isRefused = error instanceof RaftError && error.code === "precondition_failed" && !error.ambiguous;
    if (isRefused) return { kind: "refused" };
    throw error;
  }
}
