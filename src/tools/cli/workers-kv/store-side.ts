/** Reads and writes the keys below a prefix as `KvNamespace` does. */

import { type Entry, type Operation, RaftError } from "../../../client/index.ts";
import { expirationIn, expiringType } from "../../../store/model/expiring-type.ts";
import { maxValueBytes, textOf } from "../bytes.ts";
import type { Store, Warn } from "../store.ts";
import { visibleBytes } from "../terminal/visible.ts";
import { inHalves, type Item, itemOf, secondsLeft, type Side, type Write } from "./side.ts";

export class StoreSide implements Side {
  readonly name = "the store";
  readonly minTtlSeconds = 0;
  private readonly store: Store;
  private readonly prefix: string;
  private readonly warn: Warn;

  constructor(store: Store, prefix: string, warn: Warn) {
    this.store = store;
    this.prefix = prefix;
    this.warn = warn;
  }

  async *list(): AsyncGenerator<string, void> {
    const { store, prefix } = this;
    for await (const { keyBytes } of store.entries(prefix === "" ? { all: true } : { prefix }, { keysOnly: true })) {
      const key = textOf(keyBytes);
      if (key === undefined) this.warn(`The key ${visibleBytes(keyBytes)} is left out, because it is not text.`);
      else if (!key.startsWith("_raft/")) yield key.slice(prefix.length);
    }
  }

  async read(names: readonly string[]): Promise<(Item | null)[]> {
    try {
      const { results } = await this.store.txn({
        success: names.map((name) => ({ get: { key: this.prefix + name } })),
      });
      return await Promise.all(results.map(({ entries }) => this.itemOf(entries[0])));
    } catch (error) {
      if (!(error instanceof RaftError) || error.code !== "answer_too_large") throw error;
      return await inHalves(names, (half) => this.read(half));
    }
  }

  fits(_: string, { valueBytes }: Item): boolean {
    return valueBytes <= maxValueBytes;
  }

  async write(writes: readonly Write[]): Promise<readonly Write[]> {
    const results = await this.store.writeMany(writes.map((write) => this.operationOf(write)));
    return writes.filter((_, at) => {
      const result = results[at];
      if (result instanceof RaftError) throw result;
      return result?.kind === "txn" && result.succeeded;
    });
  }

  /** The condition protects a write that the application has made since the read. */
  private operationOf({ name, item, previous }: Write): Operation {
    const key = this.prefix + name;
    const unchanged = { key, target: "modRevision", to: previous?.modRevision ?? 0 } as const;
    if (item === null) return { txn: { if: [unchanged], success: [{ delete: { key } }] } };
    const { value, metadata, expiration } = item;
    const expiry = { contentType: expiringType(expiration), ttlMs: Math.max(1, Math.ceil(secondsLeft(item) * 1000)) };
    const put = { key, value, metadata, ...(expiration !== undefined && expiry) };
    return { txn: { if: [unchanged], success: [{ put }] } };
  }

  private async itemOf(entry: Entry | undefined): Promise<Item | null> {
    if (entry === undefined) return null;
    const { value, metadata, lease, modRevision } = entry;
    const expiration = lease === null ? undefined : (expirationIn(entry) ?? (await this.endOf(lease)));
    const item = itemOf(value ?? new Uint8Array(0), metadata, expiration);
    return item && { ...item, modRevision };
  }

  private async endOf(lease: string): Promise<number> {
    try {
      const { remainingMs = 0 } = await this.store.lease(lease);
      return Math.ceil((Date.now() + remainingMs) / 1000);
    } catch (error) {
      if (error instanceof RaftError && error.code === "lease_not_found") return 0;
      throw error;
    }
  }
}
