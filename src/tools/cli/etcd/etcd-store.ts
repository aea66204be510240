/**
 * The store of an etcd server, over its JSON gateway.
 *
 * The server can also be durable-raft, which serves etcd's API too. What etcd lacks is emulated where possible, such as
 * a TTL by a new lease.
 */

import {
  type Change,
  type Conditions,
  type Entry,
  type Operation,
  type OperationResult,
  type PutOptions,
  type PutResult,
  RaftError,
  type Span,
  type Txn,
  type TypedTxnResult,
} from "../../../client/index.ts";
import { comparesOf } from "../../../client/keys/writing.ts";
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
  Warn,
  Won,
} from "../store.ts";
import { compacted, watchedHistory } from "../watched-history.ts";
import { readMembers, readStatus, transferLeadership } from "./cluster.ts";
import { type EtcdServer, EtcdGateway } from "./gateway.ts";
import { enter } from "./enter.ts";
import {
  boundsOf,
  decode,
  encode,
  entryOf,
  type KeyValue,
  type RangeResponse,
  resultOf,
  txnJson,
  type TxnResponse,
} from "./messages.ts";

const firstPageEntries = 100;
const maxPageEntries = 10_000;
/** The target size of a page, estimated from the previous page. */
const pageBytes = 4 << 20;
/**
 * A watch of past changes ends after this long without a message, because etcd does not signal that it has sent the
 * last past change.
 */
const silenceMs = 1000;

interface WatchResponse {
  readonly canceled?: boolean;
  readonly cancel_reason?: string;
  readonly compact_revision?: string;
  readonly events?: readonly { readonly type?: string; readonly kv: KeyValue; readonly prev_kv?: KeyValue }[];
}

interface LeaseResponse {
  readonly ID?: string;
  readonly TTL?: string;
  readonly grantedTTL?: string;
  readonly keys?: readonly string[];
}

export class EtcdStore implements Store {
  readonly maxWrites = 100;
  private readonly gateway: EtcdGateway;

  constructor(server: EtcdServer) {
    this.gateway = new EtcdGateway(server);
  }

  async check(): Promise<void> {
    await this.gateway.call("kv/range", { key: encode("health"), count_only: true });
  }

  async *entries(span: Span, options: EntriesOptions = {}): AsyncGenerator<Entry, void> {
    const { limit = Infinity, keysOnly = false, reverse = false, isStale = false } = options;
    let { key, range_end } = boundsOf(span);
    let revision = options.revision ?? 0;
    let pageEntries = firstPageEntries;
    for (let left = limit; left > 0;) {
      const range = {
        key,
        ...(range_end !== undefined && { range_end }),
        revision,
        limit: Math.min(left, pageEntries),
      };
      const sort = reverse ? { sort_order: "DESCEND", sort_target: "KEY" } : {};
      const wanted = { ...range, ...sort, keys_only: keysOnly, serializable: isStale };
      const { header, kvs = [], more = false } = await this.gateway.call<RangeResponse>("kv/range", wanted);
      yield* kvs.map((one) => entryOf(one, keysOnly));
      const last = kvs.at(-1);
      if (!more || last === undefined) return;
      left -= kvs.length;
      // All further pages are read at the revision of the first one. Later headers can't replace it, because a header
      // has the latest revision even if its page shows an earlier one.
      revision ||= Number(header?.revision ?? 0);
      if (reverse) range_end = last.key;
      else key = encode(Buffer.concat([decode(last.key), Uint8Array.of(0)]));
      const bytes = kvs.reduce((sum, { key: name, value = "" }) => sum + name.length + value.length + 1, 0);
      pageEntries = Math.max(1, Math.min(maxPageEntries, Math.floor((pageBytes * kvs.length) / bytes)));
    }
  }

  async count(span: Span, { revision = 0, isStale = false }: EntriesOptions = {}): Promise<number> {
    const wanted = { ...boundsOf(span), count_only: true, revision, serializable: isStale };
    return Number((await this.gateway.call<RangeResponse>("kv/range", wanted)).count ?? 0);
  }

  async put(key: Uint8Array, value: Uint8Array, options: PutOptions = {}): Promise<PutResult> {
    const { ttlMs, ifRevision, ifAbsent, ifPresent, ...rest } = options;
    const conditions = comparesOf(key, { ifRevision, ifAbsent, ifPresent });
    const lease = ttlMs === undefined ? rest.lease : (await this.grantLease(ttlMs)).id;
    const written = { put: { key, value, ...rest, ...(lease !== undefined && { lease }) } };
    // etcd returns no version for a put, so the same transaction reads the key.
    const { succeeded, results, revision } = await this.txn({ if: conditions, success: [written, { get: { key } }] });
    if (!succeeded) throw new RaftError("precondition_failed", "The key does not meet the condition.");
    const [{ previous }, { entries }] = results;
    const [entry] = entries;
    return {
      revision,
      created: entry?.version === 1,
      createRevision: entry?.createRevision ?? 0,
      modRevision: entry?.modRevision ?? 0,
      version: entry?.version ?? 0,
      lease: entry?.lease ?? null,
      previous,
    };
  }

  async txn<const Given extends Txn>(txn: Given): Promise<TypedTxnResult<Given>> {
    const writes = [...(txn.success ?? []), ...(txn.failure ?? [])].some((operation) => !("get" in operation));
    const reply = await this.gateway.call<TxnResponse>("kv/txn", txnJson(txn), writes);
    const { succeeded = false, responses = [], header } = reply;
    return { succeeded, results: responses.map(resultOf), revision: Number(header?.revision ?? 0) } as never;
  }

  async writeMany(operations: readonly Operation[]): Promise<readonly OperationResult[]> {
    const success: Operation[] = [];
    for (const operation of operations) success.push(await this.withLease(operation));
    return (await this.txn({ success })).results;
  }

  /** etcd has lifetimes only by leases, in whole seconds. */
  private async withLease(operation: Operation): Promise<Operation> {
    if ("txn" in operation) {
      const success = await Promise.all((operation.txn.success ?? []).map((inner) => this.withLease(inner)));
      return { txn: { ...operation.txn, success } };
    }
    if (!("put" in operation)) return operation;
    const { ttlMs, ...put } = operation.put;
    return ttlMs === undefined ? operation : { put: { ...put, lease: (await this.grantLease(ttlMs)).id } };
  }

  async *copies(prefix: string, revision: number | undefined, warn: Warn): AsyncGenerator<Copy, void> {
    await this.warnOfDetails(warn);
    const lifetimes = new Map<string | null, number | null>([[null, null]]);
    for await (const entry of this.entries({ prefix }, { revision })) {
      const { lease } = entry;
      if (!lifetimes.has(lease)) {
        // A lease that has ended has a TTL of -1, and one in its last second has none.
        const { TTL = "1" } = await this.gateway.call<LeaseResponse>("lease/timetolive", { ID: lease });
        // If the lease has ended and the keys are read at an earlier revision, the time that it had left then is
        // unknown.
        lifetimes.set(lease, Number(TTL) < 0 && (revision ?? 0) > 0 ? null : Math.max(0, Number(TTL)) * 1000);
      }
      yield { ...entry, ttlMs: lifetimes.get(lease) ?? null };
    }
  }

  async *follow(span: Span, { from, previous, pastOnly, signal: outer }: FollowOptions): AsyncGenerator<Change, void> {
    const request = { ...boundsOf(span), start_revision: from ?? 0, prev_kv: previous ?? false };
    // etcd sends past changes at once, and does not say which one is the last.
    const silence = new AbortController();
    const wait = (): NodeJS.Timeout | undefined =>
      pastOnly === true ? setTimeout(() => silence.abort(), silenceMs) : undefined;
    let timer = wait();
    const signal = AbortSignal.any([outer, silence.signal]);
    const stream = this.gateway.stream<WatchResponse>("watch", { create_request: request }, signal);
    for await (const { canceled, compact_revision, cancel_reason, events = [] } of stream) {
      clearTimeout(timer);
      timer = wait();
      if (canceled === true) {
        if (compact_revision !== undefined) throw compacted(Number(compact_revision));
        throw new RaftError("ended", cancel_reason ?? "");
      }
      for (const { type, kv, prev_kv } of events) {
        const entry = entryOf(kv);
        const before = prev_kv === undefined ? null : entryOf(prev_kv);
        const id = String(entry.modRevision);
        yield { type: type === "DELETE" ? "delete" : "put", entry, previous: before, id };
      }
    }
  }

  async history(key: Uint8Array): Promise<readonly PastChange[]> {
    return await watchedHistory(this, key);
  }

  /** etcd does not keep expired leases. If the earlier one has ended, a key that exists keeps its current one. */
  async revert(key: Uint8Array, revision: number, conditions: Conditions, warn: Warn): Promise<number> {
    const { results } = await this.txn({ success: [{ get: { key, revision } }] });
    const { value = null, lease = null } = results[0]?.entries[0] ?? {};
    return await this.putAgain({ keyBytes: key, value, lease }, conditions, warn);
  }

  async putBack(entry: Entry, _: number, warn: Warn): Promise<void> {
    await this.putAgain(entry, { ifAbsent: true }, warn);
  }

  /** Returns the revision of the write. */
  private async putAgain(
    { keyBytes, value, lease }: Pick<Entry, "keyBytes" | "value" | "lease">,
    conditions: Conditions,
    warn: Warn,
  ): Promise<number> {
    await this.warnOfDetails(warn);
    const put = (options: PutOptions): Promise<PutResult> =>
      this.put(keyBytes, value ?? new Uint8Array(0), { ...conditions, ...options });
    try {
      return (await put(lease === null ? {} : { lease })).revision;
    } catch (error) {
      if (lease === null || !(error instanceof RaftError) || error.code !== "not_found") throw error;
    }
    const written = await put(conditions.ifRevision === undefined ? {} : { keepLease: true });
    const outcome = written.lease === null ? "it will not expire" : "it keeps its current one";
    warn(`The earlier lease of the key has ended, so ${outcome}.`);
    return written.revision;
  }

  private async warnOfDetails(warn: Warn): Promise<void> {
    // The warning must not keep a key from being put back.
    if (!(await this.gateway.isDurableRaft().catch(() => false))) return;
    warn("etcd's API has no content types and metadata, so they are left out. To keep them, use a token instead.");
  }

  copy(): Promise<never> {
    return Promise.reject(new RaftError("unsupported", "etcd can't copy or move keys."));
  }

  async compact(revision: number): Promise<void> {
    await this.gateway.call("kv/compaction", { revision }, true);
  }

  async grantLease(ttlMs: number, id = "0"): Promise<LeaseState> {
    const seconds = Math.ceil(ttlMs / 1000);
    const granted = await this.gateway.call<LeaseResponse>("lease/grant", { TTL: seconds, ID: id }, true);
    return leaseOf(granted);
  }

  async renewLease(id: string): Promise<LeaseState> {
    const { result } = await this.gateway.call<{ readonly result: LeaseResponse }>("lease/keepalive", { ID: id });
    if (Number(result.TTL ?? 0) <= 0) throw noSuchLease();
    return leaseOf(result);
  }

  async revokeLease(id: string): Promise<void> {
    await this.gateway.call("lease/revoke", { ID: id }, true);
  }

  async lease(id: string): Promise<LeaseState> {
    const state = await this.gateway.call<LeaseResponse>("lease/timetolive", { ID: id, keys: true });
    if (Number(state.TTL ?? 0) < 0) throw noSuchLease();
    const ttlMs = Number(state.grantedTTL ?? 0) * 1000;
    return { id, ttlMs, remainingMs: Number(state.TTL ?? 0) * 1000, keys: (state.keys ?? []).map(decode) };
  }

  async leases(): Promise<readonly string[]> {
    const { leases = [] } = await this.gateway.call<{ readonly leases?: readonly { readonly ID: string }[] }>(
      "lease/leases",
      {},
    );
    return leases.map(({ ID }) => ID);
  }

  async enter(candidacy: Candidacy): Promise<Won> {
    return await enter(this, this.gateway, candidacy);
  }

  async *observe(name: string, signal: AbortSignal): AsyncGenerator<Leader, void> {
    const stream = this.gateway.stream<{ readonly kv?: KeyValue }>("election/observe", { name: encode(name) }, signal);
    for await (const { kv } of stream) {
      if (kv === undefined) continue;
      const { key, createRevision, value } = entryOf(kv);
      yield { key, token: createRevision, value: value ?? new Uint8Array() };
    }
  }

  async members(): Promise<readonly Member[]> {
    return await readMembers(this.gateway);
  }

  async status(): Promise<ClusterStatus> {
    return await readStatus(this.gateway);
  }

  async transfer(to?: string): Promise<void> {
    await transferLeadership(this.gateway, to);
  }
}

function leaseOf({ ID = "", TTL = "0" }: LeaseResponse): LeaseState {
  return { id: ID, ttlMs: Number(TTL) * 1000 };
}

function noSuchLease(): RaftError {
  return new RaftError("lease_not_found", "No such lease. It has expired, was revoked or never existed.");
}
