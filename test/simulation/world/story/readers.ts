/** The readers of a tenant that hold a revision while the operator acts. */

import assert from "node:assert/strict";
import type { Entry, RaftError } from "../../../../src/client/index.ts";
import type { Stage, Tenant } from "./tenant.ts";

const isCompacted = (error: unknown): boolean => (error as RaftError).code === "compacted";

/** Keeps a copy of a tenant's keys by a watch, which it resumes after its last event, wherever the tenant is by then. */
export class Follower {
  private readonly name: string;
  private readonly tenant: Tenant;
  private readonly stage: Stage;
  private readonly copy = new Map<string, Entry>();
  /** Since the last audit. */
  private history: unknown[] = [];
  private past: Tenant["past"];
  private after: string | undefined;
  private running: { readonly stop: AbortController; readonly done: Promise<void> } | undefined;

  constructor(name: string, tenant: Tenant, stage: Stage) {
    [this.name, this.tenant, this.stage, this.past] = [name, tenant, stage, { ...tenant.past }];
  }

  async resume(): Promise<void> {
    if (this.running !== undefined) return;
    // "An import carries no revisions".
    if (this.after === undefined || this.past.imports !== this.tenant.past.imports) await this.load();
    this.past = { ...this.past, imports: this.tenant.past.imports };
    const stop = new AbortController();
    const done = this.follow(stop.signal).catch((error: unknown) => {
      if (!stop.signal.aborted) this.stage.transcript.add(`${this.name} of ${this.tenant.name}`, error);
    });
    this.running = { stop, done };
  }

  async pause(): Promise<void> {
    this.running?.stop.abort();
    await this.running?.done;
    this.running = undefined;
  }

  /** Follows until the copy has this key, or for longer than that can take. Then records the copy and the changes that led to it. */
  async audit(lastKey: string): Promise<void> {
    const { site, transcript } = this.stage;
    await this.resume();
    for (const untilMs = site.nowMs + 20_000; !this.copy.has(lastKey) && site.nowMs < untilMs;) await site.sleep(100);
    await this.pause();
    const place = `${this.name} of ${this.tenant.name}`;
    // Only a list has the time of a change.
    for (const entry of this.copy.values()) transcript.add(place, { ...entry, updatedAt: null });
    // "Restored keys are written anew".
    if (this.past.restores === this.tenant.past.restores) transcript.add(place, this.history);
    [this.history, this.past] = [[], { ...this.tenant.past }];
  }

  private async load(): Promise<void> {
    const { entries, revision } = await this.tenant.raft.list({ prefix: this.tenant.prefix, limit: 1000 });
    this.copy.clear();
    for (const entry of entries) this.copy.set(entry.key, entry);
    this.after = `${revision}`;
    this.history.push("starts over");
  }

  private async follow(signal: AbortSignal): Promise<void> {
    for (; !signal.aborted; await this.load()) {
      try {
        const { raft, prefix } = this.tenant;
        for await (const message of await raft.watch({ prefix, after: this.after ?? "", signal })) {
          for (const { type, entry, id } of message.type === "changes" ? message.changes : []) {
            if (type === "put") this.copy.set(entry.key, entry);
            else this.copy.delete(entry.key);
            // The twins' keys expire at different moments of their stories.
            if (!entry.key.includes("/codes/")) this.history.push([type, entry]);
            this.after = id;
          }
        }
      } catch (error) {
        if (!isCompacted(error)) throw error;
      }
      if (signal.aborted) return;
    }
  }
}

/** Reads the first page of a tenant's keys. The returned function reads the others at the same revision, wherever the tenant is by then. */
export async function beginPaging(tenant: Tenant, { transcript }: Stage, prefix: string): Promise<() => Promise<void>> {
  const past = { ...tenant.past };
  const { entries, cursor, revision } = await tenant.raft.list({ prefix, pageSize: 2 });
  assert.ok(cursor !== null);
  const readOn = async (): Promise<unknown[]> => {
    const rest = await tenant.raft.list({ prefix, cursor, revision, limit: 1000 });
    return [...rest.entries];
  };
  const readAgain = async (): Promise<unknown[]> => [await tenant.raft.get(entries[0]?.key ?? "", { revision })];
  const reads = await Promise.all([readOn, readAgain].map(async (read) => ({ read, atFirst: await read() })));
  return async () => {
    // "An import carries no revisions".
    if (past.imports !== tenant.past.imports) return;
    for (const { read, atFirst } of reads) {
      // "Running work stays behind", and with it the history.
      const isExcused = (error: unknown): boolean => isCompacted(error) && past.restores !== tenant.past.restores;
      const found = await read().catch((error: unknown) => (isExcused(error) ? atFirst : [error]));
      for (const entry of found) transcript.add(`the pages of ${tenant.name}`, entry);
    }
  };
}
