/** Clients that acquire locks or wait for them, hold them briefly, and release them or let them expire. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Operation } from "../../../src/tools/linearizability/history.ts";
import type { LockAnswer, LockCall } from "../../../src/tools/linearizability/lock-model.ts";
import type { Random } from "../../simulation/core/random.ts";
import { clusterTimeoutMs } from "./client-api.ts";
import { send } from "./http.ts";

export type LockOperation = Operation<LockCall, LockAnswer>;

export const locks: readonly string[] = ["north", "south"];
/** The shortest TTL of a lock. */
const ttlMs = 1000;
/** Some clients return at once if the lock is held, others wait for their turn. */
const waitMs = 1000;
/** The nodes measure leases, and this process measures requests, so the clocks may differ. */
const clockGrainMs = 5;

export class LockClient {
  readonly operations: LockOperation[] = [];
  private readonly id: string;
  private readonly random: Random;
  private readonly urls: () => readonly string[];
  private attempts = 0;
  private stopped = false;
  private hushed = false;

  constructor(id: string, random: Random, urls: () => readonly string[]) {
    this.id = id;
    this.random = random;
    this.urls = urls;
  }

  async run(): Promise<void> {
    while (!this.stopped) {
      if (!this.hushed) await this.act(this.random.pick(locks));
      await sleep(this.random.between(50, 400));
    }
  }

  stop(): void {
    this.stopped = true;
  }

  /** Pauses or resumes the client. */
  hush(isQuiet: boolean): void {
    this.hushed = isQuiet;
  }

  private async act(lock: string): Promise<void> {
    this.attempts += 1;
    // Each attempt has its own owner, because one without a response may hold the lock besides a later one.
    const owner = `${this.id}.${this.attempts}`;
    const invokedAtMs = performance.now();
    const url = `${this.random.pick(this.urls())}/v1/locks/${lock}`;
    const wait = this.random.chance(0.5) ? `&wait=${waitMs}ms` : "";
    const answer = await send("POST", `${url}?ttl=${ttlMs}ms&timeout=${clusterTimeoutMs}ms${wait}`);
    const token = typeof answer === "object" && answer.status === 201 ? tokenIn(answer.text) : null;
    // A refusal proves nothing: at that moment others may have been waiting too.
    if (token === null && !mayHold(answer)) return;
    this.note("acquire", lock, owner, invokedAtMs, token === null ? null : { kind: "granted", token });
    // The lease cannot expire earlier, because its TTL starts after the request.
    this.note("expire", lock, owner, invokedAtMs + ttlMs - clockGrainMs, null);
    if (token === null) return;
    await sleep(this.random.between(0, 600));
    if (this.random.chance(0.6)) await this.release(lock, owner, token);
  }

  private async release(lock: string, owner: string, token: number): Promise<void> {
    const invokedAtMs = performance.now();
    const url = `${this.random.pick(this.urls())}/v1/locks/${lock}`;
    const answer = await send("DELETE", `${url}?token=${token}&timeout=${clusterTimeoutMs}ms`);
    const isDone = typeof answer === "object" && answer.status === 200;
    // After a refusal, an earlier attempt may already have released the lock.
    if (isDone || mayHold(answer)) this.note("release", lock, owner, invokedAtMs, isDone ? { kind: "released" } : null);
  }

  private note(
    kind: LockCall["kind"],
    lock: string,
    owner: string,
    invokedAtMs: number,
    answer: LockAnswer | null,
  ): void {
    const completion = answer === null ? null : { atMs: performance.now(), answer };
    this.operations.push({ client: this.id, call: { kind, lock, owner }, invokedAtMs, completion });
  }
}

function tokenIn(text: string): number | null {
  return (JSON.parse(text) as { readonly token: number }).token;
}

/** True if the request may have taken effect without a response. */
function mayHold(answer: Awaited<ReturnType<typeof send>>): boolean {
  if (answer === "nothing") return false;
  return answer === "unknown" || !answer.text.includes('"ambiguous":false');
}
