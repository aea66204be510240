/** A plain class that takes and returns functions and targets. */

import { DurableObject, RpcTarget } from "cloudflare:workers";
import { replicas } from "../../../../../src/index.ts";
import { type Place, putAt, takeFrom } from "../../../../harness/places.ts";
import type { Loose } from "../twins/desk.ts";

// The stubs are `Loose`.
// oxlint-disable typescript/no-unsafe-assignment, typescript/no-unsafe-call, typescript/no-unsafe-member-access

type Callback = (...args: unknown[]) => Promise<unknown>;

export class Session extends RpcTarget {
  readonly #ledger: Pick<Ledger, "add">;

  constructor(ledger: Pick<Ledger, "add">) {
    super();
    this.#ledger = ledger;
  }

  add(entry: unknown): number {
    return this.#ledger.add(entry);
  }

  async addLater(entry: unknown): Promise<number> {
    await scheduler.wait(20);
    return this.add(entry);
  }

  async report(entry: unknown, callback: Callback): Promise<unknown> {
    return await callback(this.add(entry));
  }

  child(): Session {
    return new Session(this.#ledger);
  }

  fail(): never {
    throw new RangeError("overdrawn");
  }

  [Symbol.dispose](): void {
    this.add("disposed");
  }
}

export class Ledger extends DurableObject<Loose> {
  private kept: unknown;

  entries(): unknown[] {
    return this.ctx.storage.kv.get<unknown[]>("entries") ?? [];
  }

  add(entry: unknown): number {
    const entries = [...this.entries(), entry];
    this.ctx.storage.kv.put("entries", entries);
    return entries.length;
  }

  async report(entries: unknown[], within: unknown, path: Place[] = []): Promise<unknown[]> {
    const results: unknown[] = [];
    for (const entry of entries) {
      this.add(entry);
      results.push(await (takeFrom(within, path) as Callback)(entry));
    }
    return results;
  }

  /** Sends each entry as one byte, and waits until the caller has had time to cut the leader off. */
  async reportAsBytes(entries: number[], callback: Callback): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<ReadableByteStreamController>();
    const received = callback(new ReadableStream({ type: "bytes", start: resolve }));
    const controller = await promise;
    for (const entry of entries) {
      this.add(entry);
      controller.enqueue(Uint8Array.of(entry));
      await scheduler.wait(500);
    }
    controller.close();
    await received;
  }

  announce(count: number, callback: Callback): void {
    for (let at = 0; at < count; at += 1) void callback(this.add(at));
  }

  async useSession(session: Loose): Promise<unknown> {
    return [await session.add("one"), await session.child().add("two"), await session.fail().catch(String)];
  }

  async offerSession(callback: Callback): Promise<unknown> {
    return await callback({ add: (entry: unknown) => this.add(entry) });
  }

  async block(): Promise<void> {
    await this.ctx.blockConcurrencyWhile(() => scheduler.wait(100));
  }

  session(): Session {
    return new Session(this);
  }

  adder(path: Place[] = []): unknown {
    return putAt((entry: unknown) => this.add(entry), path);
  }

  keep(callback: Callback): void {
    this.kept = callback;
  }

  async useKept(): Promise<unknown> {
    return await (this.kept as Callback)();
  }

  /** Calls another object of its own kind. */
  async consult(binding: string, name: string): Promise<unknown> {
    const other = (binding === "plain" ? this.env[binding] : replicas(this.env[binding])).getByName(name);
    const session = (this.kept = await other.session());
    return [await other.report(["a", "b"], (entry: unknown) => this.add(entry)), await session.add("c")];
  }

  reset(): void {
    this.ctx.abort("reset");
  }
}
