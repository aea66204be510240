/** Takes the waiter of a canceled Lock or Campaign out of its queue, as etcd does and the store does not. */

import { Buffer } from "node:buffer";
import { setTimeout as sleep } from "node:timers/promises";
import { connectionLost, grpcCode, hasCode } from "./status.ts";
import type { JsonMessage } from "./transcode.ts";
import { type Caller, parseMessage, type Upstream } from "./upstream.ts";

/** Calls with the same name and lease share one waiter. */
interface Waiter {
  readonly name: string;
  readonly lease: string;
  calls: number;
  withdrawals: number;
  /** Resolves when the deletions that were sent have ended. */
  deletions?: Promise<unknown>;
}

const withdrawalMs = 30_000;
const pauseMs = 100;

export class Waiters {
  private readonly upstream: Upstream;
  private readonly stopping: AbortSignal;
  private readonly waiters = new Map<string, Waiter>();

  /** @param stopping after it, waiters keep their places for the clients that come back */
  constructor(upstream: Upstream, stopping: AbortSignal) {
    this.upstream = upstream;
    this.stopping = stopping;
  }

  /** @param send passes the request to the store, and resolves when its waiter is first */
  async wait(
    { token, signal }: Caller,
    request: JsonMessage,
    send: (signal: AbortSignal) => Promise<JsonMessage>,
  ): Promise<JsonMessage> {
    const { name = "", lease = "0" } = request as Partial<Waiter>;
    // The store then chooses the key and the lease.
    if (lease === "0") return await send(signal);
    const id = `${name} ${lease}`;
    const waiter = this.waiters.get(id) ?? { name, lease, calls: 0, withdrawals: 0 };
    this.waiters.set(id, waiter);
    waiter.calls += 1;
    const ended = new AbortController();
    let isPending = false;
    try {
      // A client that tries again must not join a waiter that is being deleted.
      await waiter.deletions;
      if (signal.aborted) throw connectionLost();
      isPending = true;
      return await new Promise<JsonMessage>((resolve, reject) => {
        signal.addEventListener("abort", () => reject(connectionLost()), { once: true });
        send(ended.signal)
          .finally(() => (isPending = false))
          .then(resolve, reject);
      });
    } finally {
      waiter.calls -= 1;
      if (isPending) {
        waiter.withdrawals += 1;
        await this.withdraw(waiter, token, () => isPending);
        waiter.withdrawals -= 1;
        ended.abort();
      }
      if (waiter.calls + waiter.withdrawals === 0) this.waiters.delete(id);
    }
  }

  /** Never rejects, and leaves the waiter to a later call. A request that is still pending may not have added it yet. */
  private async withdraw(waiter: Waiter, token: string | undefined, isPending: () => boolean): Promise<void> {
    const caller = { token, signal: AbortSignal.any([this.stopping, AbortSignal.timeout(withdrawalMs)]) };
    while (waiter.calls === 0 && !caller.signal.aborted) {
      const mayEnter = isPending();
      try {
        if ((await this.removeUnlessFirst(waiter, caller)) || !mayEnter) return;
      } catch (error) {
        if (!hasCode(error, grpcCode.unavailable, grpcCode.resourceExhausted)) return;
      }
      await sleep(pauseMs);
    }
  }

  /** False if it is missing or wanted again. The first one stays, because another call may have told its client that it holds the lock. */
  private async removeUnlessFirst(waiter: Waiter, caller: Caller): Promise<boolean> {
    const { name, lease } = waiter;
    const keyOf = (ending: string): string =>
      Buffer.concat([Buffer.from(name, "base64"), Buffer.from(ending)]).toString("base64");
    const key = keyOf(`/${BigInt(lease).toString(16)}`);
    const { kvs = [] } = await this.post("range", { key }, caller);
    const own = (kvs as JsonMessage[]).find((kv) => kv["lease"] === lease);
    if (own === undefined || waiter.calls > 0) return false;
    const before = String(BigInt(own["create_revision"] as string) - 1n);
    // "0" is the character that follows "/".
    const isFirst = {
      key: keyOf("/"),
      range_end: keyOf("0"),
      target: "CREATE",
      result: "GREATER",
      create_revision: before,
    };
    const deletion = this.post("txn", { compare: [isFirst], failure: [{ request_delete_range: { key } }] }, caller);
    waiter.deletions = Promise.allSettled([waiter.deletions, deletion]).then(() => {});
    await deletion;
    return true;
  }

  private async post(method: string, json: JsonMessage, caller: Caller): Promise<JsonMessage> {
    return parseMessage(await (await this.upstream.post(`v3/kv/${method}`, json, caller)).text());
  }
}
