/** A client that sends one operation after another to any process, and retries where that is safe. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Condition, KeyValueCall } from "../../../src/tools/linearizability/key-value-call.ts";
import type { Random } from "../../simulation/core/random.ts";
import type { ClientApi, Result, StaleRead } from "./client-api.ts";
import { lastingKeys, type Round } from "./keys.ts";
import type { Record, StaleSeen } from "./record.ts";

export interface LoadWorld {
  readonly record: Record;
  readonly apis: readonly ClientApi[];
  readonly nodeIds: readonly string[];
  /** The addresses of all processes that have ever run. */
  urls(): readonly string[];
}

/** The average pause between two operations. */
const thinkMs = 4;
/** How long a write with an idempotency key is retried. */
const persistMs = 8000;
/** After a failure a client mostly avoids the process for this time. */
const shunMs = 2000;
const stubbornRate = 0.05;
const stalenessMs = 200;
/** Clients measure the times, and their clocks have a resolution of one millisecond. */
const clockGrainMs = 3;
/** Some values are long, to give states and logs a size. */
const longBytes = 2000;

export class Client {
  private readonly id: string;
  private readonly random: Random;
  private readonly world: LoadWorld;
  private readonly heard: Map<string, number>;
  /** The newest state that this client has seen: revisions by key, and the index of the log. */
  private readonly seen = new Map<string, number>();
  private seenIndex = 0;
  private writes = 0;
  /** Until when the client avoids a process after a failure. */
  private readonly shunnedUntilMs = new Map<string, number>();

  constructor(id: string, random: Random, world: LoadWorld, heard: Map<string, number>) {
    this.id = id;
    this.random = random;
    this.world = world;
    this.heard = heard;
  }

  thinkMs(): number {
    return this.random.exponential(thinkMs);
  }

  async act(round: Round, rounds: readonly Round[]): Promise<void> {
    const { random } = this;
    const draw = random.next();
    // These keys are no longer written, so their last value must stay.
    const earlier = random.pick(rounds);
    const old = random.pick(earlier.singles.filter((key) => !earlier.deletable.has(key)));
    if (draw < 0.04) return await this.ask({ kind: "get", key: old });
    if (draw < 0.2) return await this.ask(this.drawTogether(round));
    const key = draw < 0.3 ? random.pick(lastingKeys) : random.pick(round.singles);
    if (draw > 0.85 && !round.deletable.has(key)) return await this.askStale(random.chance(0.3) ? old : key);
    return await this.ask(this.drawSingle(key, round.deletable.has(key)));
  }

  private drawSingle(key: string, deletable: boolean): KeyValueCall {
    const { random } = this;
    if (random.chance(0.4)) return { kind: "get", key };
    const expected = this.conditionOn(key);
    const condition = random.chance(0.4) ? { condition: expected } : {};
    // Deleting a key that must be missing makes no sense.
    const removable = deletable && "revision" in expected;
    if (removable && random.chance(0.3)) return { kind: "delete", key, ...condition };
    return { kind: "put", key, value: this.nextValue(), ...condition };
  }

  private drawTogether({ together }: Round): KeyValueCall {
    const { random } = this;
    if (random.chance(0.4)) return { kind: "list", keys: together };
    const keys = random.shuffle(together).slice(0, 2);
    if (random.chance(0.3)) return { kind: "put", key: keys[0] ?? "", value: this.nextValue() };
    const value = this.nextValue();
    return {
      kind: "transaction",
      compare: random.chance(0.3) ? [] : keys.slice(0, 1).map((key) => ({ key, condition: this.conditionOn(key) })),
      success: keys.map((key) => ({ kind: "put", key, value })),
      failure: keys.map((key) => ({ kind: "get", key })),
    };
  }

  /** True unless the key has changed since clients last saw it. */
  private conditionOn(key: string): Condition {
    const revision = this.heard.get(key) ?? 0;
    return revision === 0 ? { exists: false } : { revision };
  }

  private nextValue(): string {
    this.writes += 1;
    return `${this.id}.${this.writes}`;
  }

  private async ask(call: KeyValueCall): Promise<void> {
    const { record, apis } = this.world;
    const api = this.random.pick(apis);
    const isWrite = call.kind !== "get" && call.kind !== "list";
    const repeats = isWrite && api.readStale !== null && this.random.chance(0.4);
    const invokedAtMs = performance.now();
    const result = repeats
      ? await this.persist(api, call, `${this.id} ${invokedAtMs}`)
      : await this.via((url) => api.ask(url, this.padded(call), null));
    record.add(this.id, call, invokedAtMs, performance.now(), result);
    record.countApi(api.name, result);
    this.learn(call, result);
  }

  /** Retries a write until its outcome is known or the time is over. */
  private async persist(api: ClientApi, call: KeyValueCall, idempotencyKey: string): Promise<Result> {
    const padded = this.padded(call);
    const untilMs = performance.now() + persistMs;
    for (let uncertain = false; ;) {
      const result = await this.via((url) => api.ask(url, padded, idempotencyKey));
      const done = result.kind === "answered" && isDone(result);
      if (done) return result;
      uncertain ||= result.kind === "unknown";
      // A refusal only concerns the last attempt. An earlier one may still take effect.
      if (result.kind === "answered" || performance.now() > untilMs) return uncertain ? { kind: "unknown" } : result;
      await sleep(20);
    }
  }

  /** Sends a request to a process, and avoids that process for a while if it does not respond. */
  private async via(ask: (url: string) => Promise<Result>): Promise<Result> {
    const url = this.pickUrl();
    const result = await ask(url);
    if (result.kind === "answered") this.shunnedUntilMs.delete(url);
    else this.shunnedUntilMs.set(url, performance.now() + shunMs);
    return result;
  }

  private pickUrl(): string {
    const { random, world } = this;
    const all = world.urls();
    const good = all.filter((url) => (this.shunnedUntilMs.get(url) ?? 0) < performance.now());
    return random.pick(good.length === 0 || random.chance(stubbornRate) ? all : good);
  }

  private padded(call: KeyValueCall): KeyValueCall {
    if (call.kind !== "put" || !this.random.chance(0.2)) return call;
    return { ...call, value: `${call.value} ${"x".repeat(this.random.below(longBytes))}` };
  }

  private learn(call: KeyValueCall, result: Result): void {
    if (result.kind !== "answered") return;
    const { answer, index = 0 } = result;
    this.seenIndex = Math.max(this.seenIndex, index);
    if (call.kind !== "get" && call.kind !== "put" && call.kind !== "delete") return;
    const { key } = call;
    if (answer.kind === "written") this.knows(key, answer.revision ?? 0, call.kind === "delete" ? 0 : undefined, index);
    else if (answer.kind === "read") this.knows(key, answer.seen?.revision ?? 0, undefined, index);
    else if (answer.kind === "refused") this.heard.set(key, answer.found ?? 0);
  }

  /** @param now the revision for the next condition, if it differs */
  private knows(key: string, revision: number, now: number | undefined, index: number): void {
    this.heard.set(key, now ?? revision);
    // Without an index there is no lower bound for the next node.
    if (index > 0) this.seen.set(key, Math.max(this.seen.get(key) ?? 0, revision));
  }

  private async askStale(key: string): Promise<void> {
    const { random, world } = this;
    const readStale = world.apis.map((api) => api.readStale).find((found) => found !== null) ?? null;
    if (readStale === null) return;
    const promise = random.pick(promises);
    const invokedAtMs = performance.now();
    const read: StaleRead = { key, node: random.pick(world.nodeIds), ...this.boundOf(promise) };
    const floor = this.floorOf(key, promise, invokedAtMs);
    const result = await this.via((url) => readStale(url, read));
    world.record.counts[result.kind] += 1;
    if (result.kind !== "answered" || result.answer.kind !== "read") return;
    const { seen } = result.answer;
    const revision = seen?.revision ?? 0;
    const value = seen?.value ?? null;
    world.record.stale.push({
      client: this.id,
      key,
      promise,
      invokedAtMs,
      atMs: performance.now(),
      value,
      revision,
      floor,
    });
  }

  private boundOf(promise: StaleSeen["promise"]): Partial<StaleRead> {
    if (promise === "what its client has seen") return { minIndex: this.seenIndex };
    return promise === "any state" ? {} : { maxStalenessMs: stalenessMs };
  }

  private floorOf(key: string, promise: StaleSeen["promise"], nowMs: number): number {
    if (promise === "any state") return 0;
    if (promise === "what its client has seen") return this.seen.get(key) ?? 0;
    return this.world.record.acknowledgedBefore(key, nowMs - stalenessMs - clockGrainMs);
  }
}

const promises: readonly StaleSeen["promise"][] = [
  "any state",
  "what its client has seen",
  "what was acknowledged some time ago",
];

/** True if a write took effect. A refused one did not. */
function isDone({ answer }: Extract<Result, { readonly kind: "answered" }>): boolean {
  return answer.kind === "written" || (answer.kind === "transacted" && answer.succeeded);
}
