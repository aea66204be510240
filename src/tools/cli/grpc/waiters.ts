/**
 * Manages the calls of Lock and Campaign, which can wait at the store for any time.
 *
 * For such a call, the store adds a key, the waiter, to the queue of the lock, and responds when that key is the
 * oldest. If the client cancels the call, etcd deletes the waiter, but the store does not. The waiter would later get
 * the lock, although its client has left. So the gRPC proxy withdraws it: it deletes the key, unless that is already
 * first or a retry of the call needs it.
 *
 * A call without a lease can't be withdrawn, because the store chooses its key. Its waiter may stay in the queue, and
 * then holds the lock for 60 seconds.
 */

import { Buffer } from "node:buffer";
import { pause } from "../../../support/time/time.ts";
import { type CallQueue, maxSlotMs } from "./call-queue.ts";
import { connectionLost, grpcCode, hasCode } from "./status.ts";
import type { JsonMessage } from "./transcode.ts";
import { type Caller, parseMessage, type Upstream } from "./upstream.ts";

/** Calls with the same name and lease share one waiter. */
interface Waiter {
  readonly name: string;
  readonly lease: string;
  /** The open calls for this waiter, including those that still wait in the `CallQueue`. */
  calls: number;
  withdrawals: number;
  /** Whether a call was canceled at the store, and none has been sent since. */
  isAbandoned?: boolean;
  /** Resolves when the deletions that were sent have ended. */
  deletions?: Promise<unknown>;
}

/** Passes the request to the store, and resolves when its waiter is first. */
type Send = (signal: AbortSignal) => Promise<JsonMessage>;

/** The pause before each check whether the store has added a waiter. Most calls for a free lock end sooner. */
export const entryCheckMs = 1000;
const withdrawalMs = 30_000;
/**
 * The first pause of a withdrawal that waits for the store to add the waiter of a canceled call. Each further pause is
 * twice as long, because the withdrawal's reads compete with that call.
 */
const firstPauseMs = 100;
const maxPauseMs = 3200;

export class Waiters {
  private readonly upstream: Upstream;
  private readonly queue: CallQueue;
  private readonly stopping: AbortSignal;
  private readonly waiters = new Map<string, Waiter>();

  /**
   * @param stopping aborts when the proxy stops. Waiters are not withdrawn then, so that their clients keep their queue
   * positions when they come back
   */
  constructor(upstream: Upstream, queue: CallQueue, stopping: AbortSignal) {
    this.upstream = upstream;
    this.queue = queue;
    this.stopping = stopping;
  }

  /** Sends a call and waits for its response. If the call is canceled, this removes its waiter. */
  async wait(client: object, caller: Caller, request: JsonMessage, send: Send): Promise<JsonMessage> {
    const { token, signal } = caller;
    const { name = "", lease = "0" } = request as Partial<Waiter>;
    // Without a lease, the store chooses the waiter's key and grants it a lease, so this call can't be withdrawn.
    if (lease === "0") return await this.inSlot(client, caller, request, () => send(signal));
    const id = `${name} ${lease}`;
    const waiter = this.waiters.getOrInsertComputed(id, () => ({ name, lease, calls: 0, withdrawals: 0 }));
    waiter.calls += 1;
    const ended = new AbortController();
    let [isSent, isPending] = [false, false];
    const enter = async (): Promise<JsonMessage> => {
      // A client that tries again must not join a waiter that is being deleted.
      await waiter.deletions;
      if (signal.aborted) throw connectionLost();
      [isSent, isPending] = [true, true];
      waiter.isAbandoned = false;
      return await new Promise<JsonMessage>((resolve, reject) => {
        signal.addEventListener("abort", () => reject(connectionLost()), { once: true });
        send(ended.signal)
          .finally(() => (isPending = false))
          .then(resolve, reject);
      });
    };
    try {
      return await this.inSlot(client, caller, request, enter);
    } finally {
      waiter.calls -= 1;
      waiter.isAbandoned ||= isPending;
      // A retry stops the withdrawal of an earlier call. If that retry was canceled before it was sent, it has to
      // withdraw the waiter itself.
      if (isPending || (waiter.isAbandoned && !isSent)) {
        waiter.withdrawals += 1;
        const withdraw = (): Promise<void> => this.withdraw(waiter, token, () => isPending);
        // Withdrawals go through the queue too, because a client that disconnects cancels all its calls at once. The
        // queue rejects only when the proxy stops.
        await this.queue.run(this, this.stopping, withdraw).catch(() => {});
        waiter.withdrawals -= 1;
        ended.abort();
      }
      if (waiter.calls + waiter.withdrawals === 0) this.waiters.delete(id);
    }
  }

  /**
   * Sends the call in a slot of the `CallQueue`, like other unary calls. It gives the slot up as soon as the store has
   * added its waiter, because from then on it only waits for the holder.
   */
  private inSlot(
    client: object,
    caller: Caller,
    request: JsonMessage,
    enter: () => Promise<JsonMessage>,
  ): Promise<JsonMessage> {
    return new Promise((resolve, reject) => {
      const takeSlot = (): Promise<unknown> => {
        let hasEnded = false;
        const response = enter().finally(() => (hasEnded = true));
        resolve(response);
        return Promise.race([response, this.untilEntered(caller, request, () => hasEnded)]);
      };
      this.queue.run(client, caller.signal, takeSlot).catch(reject);
    });
  }

  /**
   * Resolves when the store has added the waiter. The store does not report that, so this reads the waiter's key, but
   * only while the queue is full and other calls need the slot.
   */
  private async untilEntered(caller: Caller, request: JsonMessage, hasEnded: () => boolean): Promise<void> {
    const { name = "", lease = "0" } = request as Partial<Waiter>;
    // Without a lease the key is unknown, so any waiter counts.
    const range = { ...(lease === "0" ? spanOf(name) : { key: keyOf(name, lease) }), count_only: true };
    for (let pausedMs = 0; pausedMs < maxSlotMs; pausedMs += entryCheckMs) {
      await pause(entryCheckMs);
      if (hasEnded() || caller.signal.aborted) return;
      if (!this.queue.isFull) continue;
      const { count = "0" } = await this.post("range", range, caller).catch((): JsonMessage => ({}));
      if (count !== "0") return;
    }
  }

  /**
   * Deletes the waiter of a canceled call, and never rejects. It stops if a later call wants the same waiter. While the
   * canceled request is pending, the store may not have added the waiter yet, so a missing key is looked for again.
   */
  private async withdraw(waiter: Waiter, token: string | undefined, isPending: () => boolean): Promise<void> {
    const caller = { token, signal: AbortSignal.any([this.stopping, AbortSignal.timeout(withdrawalMs)]) };
    for (let pauseMs = firstPauseMs; waiter.calls === 0 && !caller.signal.aborted; pauseMs *= 2) {
      const mayEnter = isPending();
      try {
        if ((await this.removeUnlessFirst(waiter, caller)) || !mayEnter) return;
      } catch (error) {
        if (!hasCode(error, grpcCode.unavailable, grpcCode.resourceExhausted)) return;
      }
      await pause(Math.min(pauseMs, maxPauseMs));
    }
  }

  /**
   * Deletes the waiter unless it is first in the queue. The first one stays, because another call may have told its
   * client that it holds the lock. Returns false if the waiter is missing, or if a new call wants it.
   */
  private async removeUnlessFirst(waiter: Waiter, caller: Caller): Promise<boolean> {
    const { name, lease } = waiter;
    const key = keyOf(name, lease);
    const { kvs = [] } = await this.post("range", { key }, caller);
    const own = (kvs as JsonMessage[]).find((kv) => kv["lease"] === lease);
    if (own === undefined || waiter.calls > 0) return false;
    const before = String(BigInt(own["create_revision"] as string) - 1n);
    const isFirst = { ...spanOf(name), target: "CREATE", result: "GREATER", create_revision: before };
    const deletion = this.post("txn", { compare: [isFirst], failure: [{ request_delete_range: { key } }] }, caller);
    waiter.deletions = Promise.allSettled([waiter.deletions, deletion]).then(() => {});
    await deletion;
    return true;
  }

  private async post(method: string, json: JsonMessage, caller: Caller): Promise<JsonMessage> {
    return parseMessage(await (await this.upstream.post(`v3/kv/${method}`, json, caller)).text());
  }
}

function keyOf(name: string, lease: string): string {
  return joined(name, `/${BigInt(lease).toString(16)}`);
}

/** The keys of all waiters. "0" is the character that follows "/". */
function spanOf(name: string): JsonMessage {
  return { key: joined(name, "/"), range_end: joined(name, "0") };
}

function joined(name: string, ending: string): string {
  return Buffer.concat([Buffer.from(name, "base64"), Buffer.from(ending)]).toString("base64");
}
