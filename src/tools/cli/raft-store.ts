/** Implements `Store` with the client of durable-raft. */

import { setTimeout as sleep } from "node:timers/promises";
import {
  type Change,
  type Conditions,
  type CopyOptions,
  type CopyResult,
  type CopySource,
  type Entry,
  type Operation,
  type OperationResult,
  type PutOptions,
  type PutResult,
  type RaftAdmin,
  type RaftClient,
  RaftError,
  type Span,
  type Txn,
  type TypedTxnResult,
} from "../../client/index.ts";
import { describeLeaderChange } from "../shared/leader-change.ts";
import { percent } from "../../client/base/bytes.ts";
import { errorOf, isTransient } from "../../client/base/errors.ts";
import { companionPrefixes } from "../../store/model/companions.ts";
import { isCarried } from "../../store/model/private-keys.ts";
import { dumpedValue, jsonOf, maxKeyBytes, textOf } from "./bytes.ts";
import { type FileRecord, hasRoundedNumber } from "./files/file-record.ts";
import { linesOf } from "./lines.ts";
import { changeOf, copyOf, type ExportLine, leaseOf, statusOf } from "./raft-json.ts";
import type {
  Candidacy,
  ClusterStatus,
  Copy,
  EntriesOptions,
  FollowOptions,
  Leader,
  LeaseState,
  Member,
  PastChange,
  Store,
  Won,
} from "./store.ts";
import { behind } from "./store.ts";
import { compacted, watchedHistory } from "./watched-history.ts";
import { withCliTerms } from "./cli-terms.ts";

export interface RaftServer {
  readonly client: RaftClient;
  /** The client for watches. It opens WebSockets where it can, because those let a group become idle. */
  readonly watcher: RaftClient;
  readonly admin: RaftAdmin;
  /** Aborts if the server does not exist, which ends the client's retries. */
  readonly absent: AbortSignal;
  /** Throws if the server does not exist. It is called before a watch, which would otherwise wait for the server. */
  readonly probe: () => Promise<void>;
}

export class RaftStore implements Store {
  readonly maxWrites = 1000;
  private readonly client: RaftClient;
  private readonly watcher: RaftClient;
  private readonly admin: RaftAdmin;
  private readonly absent: AbortSignal;
  private readonly probe: () => Promise<void>;

  constructor({ client, watcher, admin, absent, probe }: RaftServer) {
    this.client = client;
    this.watcher = watcher;
    this.admin = admin;
    this.absent = absent;
    this.probe = probe;
  }

  async check(): Promise<void> {
    await this.admin.ready();
  }

  async *entries(span: Span, options: EntriesOptions = {}): AsyncGenerator<Entry, void> {
    const { limit = Infinity, revision, keysOnly = false, reverse = false, isStale = false } = options;
    const read = {
      ...boundsOf(span),
      ...(revision !== undefined && { revision }),
      ...(limit <= pageEntries && { pageSize: limit }),
      ...(isStale && { consistency: "stale" as const }),
      keysOnly,
      reverse,
      signal: this.absent,
    };
    let left = limit;
    for await (const entry of this.client.list(read)) {
      yield entry;
      left -= 1;
      if (left <= 0) return;
    }
  }

  async count(span: Span, { revision, isStale = false }: EntriesOptions = {}): Promise<number> {
    // Only a transaction counts on the server, and it needs a leader.
    if (isStale) {
      let count = 0;
      for await (const _ of this.entries(span, { revision, isStale, keysOnly: true })) count += 1;
      return count;
    }
    const get = { ...span, countOnly: true, ...(revision !== undefined && { revision }) };
    const { results } = await this.txn({ success: [{ get }] });
    return results[0]?.count ?? 0;
  }

  async put(key: Uint8Array, value: Uint8Array, options: PutOptions = {}): Promise<PutResult> {
    return await this.client.put(key, value, { ...options, signal: this.absent });
  }

  async txn<const Given extends Txn>(txn: Given, signal = this.absent): Promise<TypedTxnResult<Given>> {
    try {
      return await this.client.txn(txn, { signal });
    } catch (error) {
      if (!(error instanceof RaftError) || !["invalid_body", "too_large"].includes(error.code)) throw error;
      // Most commands send a transaction of one operation. Their user has written no transaction, so its path, such as
      // `success[0].put.`, is removed from the message.
      if (txn.if !== undefined || txn.success?.length !== 1) throw error;
      throw withCliTerms(error, { field: ({ text: path }) => path.replace(/^success\[0\]\.\w+\./, "") });
    }
  }

  async writeMany(operations: readonly Operation[]): Promise<readonly (OperationResult | RaftError)[]> {
    return await this.client.batch(operations, { signal: this.absent });
  }

  async writeLarge({ key, value, contentType, metadata, ttlMs }: FileRecord, keepExisting: boolean): Promise<boolean> {
    const extra = { content_type: contentType, metadata, ttl_ms: ttlMs ?? undefined };
    const line = JSON.stringify({ ...jsonOf(key, "key", "key_encoding"), ...dumpedValue(value), ...extra });
    const { skipped } = await this.admin.importKeys(line, { if_absent: keepExisting, signal: this.absent });
    return skipped === 0;
  }

  async *copies(prefix: string, wanted?: number): AsyncGenerator<Copy, void> {
    const revision = yield* this.exported(prefix, wanted);
    for (const companions of companionPrefixes(Buffer.from(prefix))) {
      if (companions.length > maxKeyBytes) continue;
      try {
        for await (const copy of this.exported(Buffer.from(companions).toString(), revision)) {
          const metadata = copy.metadata === null ? "" : JSON.stringify(copy.metadata);
          if (isCarried({ key: copy.keyBytes, value: copy.value, metadata }, companions.length)) yield copy;
        }
      } catch (error) {
        // A token with prefixes may not list the receipts that are reserved for their authors, so the export goes on
        // without them.
        if (!(error instanceof RaftError) || error.code !== "forbidden") throw error;
      }
    }
  }

  /** Returns the revision of the keys. */
  private async *exported(prefix: string, wanted: number | undefined): AsyncGenerator<Copy, number | undefined> {
    let revision = wanted;
    const options = { ...(prefix !== "" && { prefix }), revision };
    try {
      for await (const line of linesOf(await this.admin.exportKeys(options))) {
        const json = JSON.parse(line) as ExportLine;
        revision = json.export?.revision ?? revision;
        if (json.end !== undefined) return revision;
        if (json.error !== undefined) throw errorOf(json.error);
        if (json.key === undefined) continue;
        yield { ...copyOf(json), isRounded: hasRoundedNumber(json.metadata_text ?? ("metadata" in json ? line : "")) };
      }
    } catch (error) {
      // A connection that ends leaves half a line, or an error of the stream.
      if (!(error instanceof SyntaxError || error instanceof TypeError)) throw error;
    }
    throw new RaftError("unreachable", "The connection ended before the export was complete.");
  }

  async *follow(span: Span, { from, previous, pastOnly, signal }: FollowOptions): AsyncGenerator<Change, void> {
    await this.probe();
    const start = { ...(from !== undefined && { from }), ...(previous === true && { previous }) };
    const options = { ...start, ...(pastOnly === true && { progressMs: minProgressMs }), signal };
    try {
      const watch = await this.watcher.watch({ ...span, ...options });
      for await (const message of watch) {
        if (message.type === "changes") yield* message.changes;
        if (message.type === "progress" && pastOnly === true) return;
        if (message.type === "compacted") {
          throw compacted(message.compactRevision, "The watch has fallen behind it, or the store has begun anew.");
        }
      }
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  async enter({ kind, name, lease, value, waitMs, signal }: Candidacy): Promise<Won> {
    const endMs = performance.now() + waitMs;
    for (;;) {
      const pollMs = Math.floor(Math.max(0, Math.min(maxPollMs, endMs - performance.now())));
      const options = { lease, value, waitMs: pollMs, signal };
      try {
        const waiter = await (kind === "lock" ? this.client.lock(name, options) : this.client.campaign(name, options));
        if (waiter.held) return { token: waiter.token, keys: [waiter.key] };
      } catch (error) {
        // The lease keeps the position in the queue during an outage.
        if (!(error instanceof RaftError) || !isTransient(error) || performance.now() >= endMs) throw error;
        await sleep(retryMs * Math.random(), undefined, { signal });
        continue;
      }
      if (performance.now() >= endMs) throw behind(kind);
    }
  }

  async *observe(name: string, signal: AbortSignal): AsyncGenerator<Leader, void> {
    await this.probe();
    try {
      for await (const { leader } of this.client.observe(name, { signal })) if (leader !== null) yield leader;
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  async history(key: Uint8Array): Promise<readonly PastChange[]> {
    // The API takes the key in the path, and URLs lose the segments "." and "..".
    if ([".", ".."].includes(textOf(key) ?? "")) return await watchedHistory(this, key);
    const changes: PastChange[] = [];
    for (let cursor: string | null = ""; cursor !== null;) {
      const page = await this.client.history(key, { values: true, cursor, signal: this.absent });
      changes.push(...page.revisions.map(changeOf));
      ({ cursor } = page);
    }
    return changes.reverse();
  }

  async revert(key: Uint8Array, revision: number, conditions: Conditions): Promise<number> {
    // URLs lose the keys "." and "..".
    const written = /^(?:%2e){1,2}$/.test(percent(key))
      ? this.copy("copy", key, key, { revision, existing: conditions.ifAbsent === true ? "refuse" : "replace" })
      : this.client.revert(key, revision, { ...conditions, signal: this.absent });
    return (await written).revision;
  }

  async putBack({ keyBytes, value, contentType, metadata, lease }: Entry, deletion: number): Promise<void> {
    try {
      // This reads the state just before the deletion, because the revision that wrote the key may be compacted.
      await this.revert(keyBytes, deletion - 1, { ifAbsent: true });
    } catch (error) {
      // If the history is compacted, the entry is written from memory. That is wrong for a key with a TTL, because only
      // the history knows its lifetime.
      if (!(error instanceof RaftError) || error.code !== "compacted" || lease !== null || value === null) throw error;
      await this.put(keyBytes, value, { contentType, ...(metadata !== null && { metadata }), ifAbsent: true });
    }
  }

  async copy(verb: "copy" | "move", from: CopySource, to: Uint8Array, options: CopyOptions): Promise<CopyResult> {
    const signal = AbortSignal.any([this.absent, options.signal ?? this.absent]);
    return await this.client[verb](from, to, { ...options, signal });
  }

  async compact(revision: number): Promise<void> {
    await this.admin.compact(revision);
  }

  async grantLease(ttlMs: number, id?: string): Promise<LeaseState> {
    return await this.client.grantLease(ttlMs, { signal: this.absent, ...(id !== undefined && { id }) });
  }

  async renewLease(id: string, signal = this.absent): Promise<LeaseState> {
    return { id, ttlMs: await this.client.keepAlive(id, { signal }) };
  }

  async revokeLease(id: string): Promise<void> {
    await this.client.revokeLease(id, { signal: this.absent });
  }

  async lease(id: string): Promise<LeaseState> {
    return leaseOf(await this.admin.getLease(id));
  }

  async leases(): Promise<readonly string[]> {
    return (await this.admin.listLeases()).leases.map(({ id }) => id);
  }

  async members(): Promise<readonly Member[]> {
    const { members } = await this.admin.listMembers();
    return members.map(({ id, role, promoting, location_hint: region }) => ({
      id,
      role,
      detail: promoting ? "votes soon" : (region ?? ""),
    }));
  }

  async status(): Promise<ClusterStatus> {
    const response = await this.admin.status();
    const { leader, quiescent: isIdle, nodes, health, backup } = response;
    const leaderChange = response.leader_change && describeLeaderChange(response.leader_change);
    return { leader, isIdle, nodes: nodes.map(statusOf), health, backup, leaderChange, response };
  }

  async transfer(to?: string): Promise<void> {
    await this.admin.transferLeadership(to);
  }
}

/** One request waits this long. The next one keeps the position in the queue. */
const maxPollMs = 30_000;
const retryMs = 1000;
/** The shortest interval of the API. */
const minProgressMs = 1000;
/** The largest page of the API. */
const pageEntries = 1000;

/**
 * Returns the bounds for the client's `list`. That takes no single key, so a key becomes the range up to the next
 * possible key.
 */
function boundsOf({ key, prefix, start, end }: Span): Span {
  if (key !== undefined) {
    const bytes = Buffer.from(key as Uint8Array);
    // For a key of the greatest length, that next key would be too long. No other key can begin with it, so it is read
    // as a prefix.
    return bytes.length < maxKeyBytes ? { start: key, end: Buffer.concat([bytes, Uint8Array.of(0)]) } : { prefix: key };
  }
  return {
    ...(prefix !== undefined && { prefix }),
    ...(start !== undefined && { start }),
    // For a count and a deletion, an end that is a zero byte means the end of all keys. Leaving it out gives a list the
    // same meaning.
    ...(end !== undefined && percent(end) !== "%00" && { end }),
  };
}
