/** A second key-value store, simple enough to be obviously correct: the model of etcd's semantics. */

import type {
  Command,
  CommandResult,
  Compare,
  Item,
  KeySpan,
  Operation,
  OperationResult,
  RangeOperation,
  RangeResult,
  Quota,
  StoreRefusal,
  TxnOperation,
  TxnResult,
  Update,
} from "../../../src/store/model/model.ts";
import type { HistoryQuery, ListQuery, ReadsQuery, Query, QueryAnswer } from "../../../src/store/model/query-model.ts";
import type { WatchEvent, WatchRequest } from "../../../src/store/model/watch-model.ts";
import { deleteOperation, oneKey, rangeOperation, single } from "../../../src/store/model/operations.ts";
import { fromHex, toHex as hex } from "../../node/hex.ts";
import { referenceLimit } from "./reference-limit.ts";
import { bytes, text } from "./requests.ts";

type Reason = Exclude<StoreRefusal["reason"], "quota_exceeded">;

/** A key in hexadecimal digits, which sort like the bytes. */
type Key = string;

interface Stored extends Omit<Item, "value"> {
  readonly value: Uint8Array;
}

interface LeaseRecord {
  readonly ttlMs: number;
  expiresAtMs: number;
  readonly ownKey: Key | null;
}

interface SessionRecord {
  readonly ttlMs: number;
  usedMs: number;
  readonly commands: Map<string, { readonly fingerprint: string; readonly result: CommandResult }>;
}

/** The keys and leases that a command works on: a copy that replaces the original if the command succeeds. */
interface State {
  items: Map<Key, Stored>;
  leases: Map<string, LeaseRecord>;
  leaseSequence: number;
}

/** A key that changed at a revision. Null if it was deleted. */
interface Change {
  readonly revision: number;
  readonly key: Key;
  readonly item: Stored | null;
  readonly previous: Stored | null;
}

class QuotaError extends Error {
  readonly refusal: StoreRefusal;

  constructor(refusal: StoreRefusal) {
    super(refusal.reason);
    this.refusal = refusal;
  }
}

class RefusedError extends Error {
  readonly reason: Reason;

  constructor(reason: Reason) {
    super(reason);
    this.reason = reason;
  }
}

export interface ReferenceLimits {
  readonly idempotencyKeys: number;
  /** Refuse commands that would replace an idempotency key of the last two minutes. */
  readonly refusesKeys?: boolean;
  readonly sessions: number;
  /** Refuse commands with an origin as malformed. */
  readonly refusesOrigins?: boolean;
}

export class ReferenceStore {
  revision = 1;
  compactRevision = 0;
  /** Other reasons for which the last command could have been refused. */
  possibleReasons: ReadonlySet<Reason> = new Set();
  private state: State = { items: new Map(), leases: new Map(), leaseSequence: 0 };
  /** The keys at each revision. */
  private past = new Map<number, ReadonlyMap<Key, Stored>>([[1, new Map()]]);
  private changes: Change[] = [];
  /** How many changes a frozen store knows. */
  private known = Number.POSITIVE_INFINITY;
  /** When and by whom each revision was written. */
  private updates = new Map<number, Update>();
  private author = "";
  private quota: Quota | null = null;
  private readonly remembered: { key: string; fingerprint: string; timeMs: number; result: CommandResult }[] = [];
  private readonly sessions = new Map<string, SessionRecord>();
  private newestMs = 0;
  private readonly limits: ReferenceLimits;

  constructor(limits: ReferenceLimits) {
    this.limits = limits;
  }

  get leaseIds(): string[] {
    return [...this.state.leases.keys()];
  }

  /** Continues the ids of leases at the position that a store has drawn. */
  continueLeases(leaseSequence: number): void {
    this.state = { ...this.state, leaseSequence };
  }

  get sessionIds(): string[] {
    return [...this.sessions.keys()];
  }

  apply(
    { body, idempotency, origin }: Command,
    index: number,
    timeMs: number,
    refusesOrigins = this.limits.refusesOrigins,
  ): CommandResult {
    this.newestMs = timeMs;
    const isNew =
      origin !== undefined ||
      body.kind === "waiter" ||
      body.kind === "limit" ||
      (body.kind === "txn" && isLimited(body));
    if (isNew && refusesOrigins === true) return this.refuse("malformed");
    if (body.kind === "trimSessions" && body.ids.includes(idempotency?.session ?? "")) return this.refuse("malformed");
    this.author = origin?.author ?? "";
    this.quota = origin?.quota ?? null;
    if (idempotency === null) return this.execute(body, index, timeMs).result;
    const fingerprint = hex(idempotency.fingerprint);
    const session = this.sessions.get(idempotency.session);
    if (idempotency.session !== "") {
      if (session === undefined || timeMs >= expiry(session)) return this.refuse("session_expired");
      if (timeMs - session.usedMs > session.ttlMs / 8) session.usedMs = timeMs;
    }
    const first =
      session === undefined
        ? this.remembered
            .slice(-this.limits.idempotencyKeys)
            .findLast((entry) => entry.key === idempotency.key && timeMs - entry.timeMs < 24 * 3_600_000)
        : session.commands.get(idempotency.key);
    if (first !== undefined) {
      return first.fingerprint === fingerprint ? first.result : this.refuse("idempotency_key_reused");
    }
    const oldest = this.remembered.at(-this.limits.idempotencyKeys);
    const isRecent = oldest !== undefined && timeMs - oldest.timeMs < 2 * 60_000;
    if (this.limits.refusesKeys === true && isRecent) return this.refuse("too_many_keys");
    const { result, changed } = this.execute(body, index, timeMs);
    if (changed) {
      if (session === undefined) this.remembered.push({ key: idempotency.key, fingerprint, timeMs, result });
      else session.commands.set(idempotency.key, { fingerprint, result });
    }
    return result;
  }

  answer(query: Query): QueryAnswer {
    const answer = this.plainAnswer(query);
    if (query.withUpdates !== true) return answer;
    const dated = (item: Item): Item => ({ ...item, update: this.updates.get(item.modRevision)! });
    if (answer.status === "range") {
      return { ...answer, range: { ...answer.range, items: answer.range.items.map(dated) } };
    }
    if (answer.status === "list") return { ...answer, items: answer.items.map(dated) };
    return answer.status === "many" ? { ...answer, items: answer.items.map((item) => item && dated(item)) } : answer;
  }

  private plainAnswer(query: Query): QueryAnswer {
    const { revision } = this;
    try {
      switch (query.kind) {
        case "range":
          return { status: "range", revision, range: this.range(query, this.itemsAt(query.revision)) };
        case "rank": {
          const { key, rangeEnd } = query;
          const { items } = this.range(rangeOperation({ key, rangeEnd, keysOnly: true }), this.state.items);
          const until = items.filter(({ createRevision }) => createRevision <= query.createRevision);
          const newest = until.sort((one, other) => other.createRevision - one.createRevision).slice(0, 3);
          const count = until.filter(({ createRevision }) => createRevision < query.createRevision).length;
          return { status: "range", revision, range: { kind: "range", items: newest, count, more: false } };
        }
        case "list":
          return { status: "list", revision, ...this.list(query) };
        case "getMany": {
          const found = query.keys.map((key) => this.state.items.get(hex(key)));
          return {
            status: "many",
            revision,
            items: found.map((item) => (item === undefined ? null : shown(item, query.withValues))),
          };
        }
        case "leases": {
          const granted = [...this.state.leases].filter(([, { ownKey }]) => ownKey === null).map(([id]) => id);
          return { status: "leases", revision, ids: granted.sort() };
        }
        case "lease": {
          const lease = this.state.leases.get(query.id);
          if (lease === undefined) return { status: "lease", revision, lease: null, keys: [] };
          const remainingMs = Math.max(0, lease.expiresAtMs - this.newestMs);
          const keys = query.withKeys ? this.keysOfLease(this.state, query.id).map(fromHex) : [];
          return { status: "lease", revision, lease: { id: query.id, grantedTtlMs: lease.ttlMs, remainingMs }, keys };
        }
        case "leaseKeys": {
          const ranges = query.ranges.map(([from, to]) => [hex(from), hex(to)] as const);
          const isWithin = (key: Key): boolean => ranges.some(([from, to]) => from <= key && key < to);
          // Keys without a lease have the id 0.
          const keys = this.state.leases.has(query.id) ? this.keysOfLease(this.state, query.id) : [];
          return { status: "leaseKeys", revision, found: keys.some(isWithin) };
        }
        case "reads":
          return { status: "reads", revision, results: query.reads.map((read) => this.read(read)) };
        case "history":
          return { status: "history", revision, ...this.historyOf(query) };
        case "usage":
          return { status: "usage", revision, ...usageOf(this.state.items, query.prefixes) };
        case "status":
        case "pastLeases":
        case "leasesThen":
        case "renewals":
        case "times":
        case "hash":
        case "leaseOwner":
        case "leaseGrant":
        case "sessions":
          throw new Error("not a question for the reference");
      }
    } catch (error) {
      if (error instanceof RefusedError) return this.refuse(error.reason);
      throw error;
    }
  }

  private historyOf({ key, before, limit, withValues }: HistoryQuery): { items: Item[]; more: boolean } {
    const all = this.changes
      .slice(0, this.known)
      .filter((change) => change.key === hex(key))
      .reverse();
    const oldest = all.findIndex(({ revision }) => revision <= this.compactRevision);
    const isKept = oldest >= 0 && (all[oldest]!.item !== null || all[oldest]!.revision === this.compactRevision);
    const kept = oldest < 0 ? all : all.slice(0, isKept ? oldest + 1 : oldest);
    const found = kept.filter(({ revision }) => before <= 0 || revision < before);
    const items = found.slice(0, limit).map(({ revision, item }) => ({
      ...(item === null ? deleted(hex(key), revision) : shown(item, withValues)),
      update: this.updates.get(revision)!,
    }));
    return { items, more: found.length > limit };
  }

  /** A transaction that only reads returns what its command would have returned at that revision. */
  private read({ txn, revision }: ReadsQuery["reads"][number]): CommandResult {
    const at = revision <= 0 ? this.revision : revision;
    try {
      const then = this.frozen();
      then.state = { ...then.state, items: new Map(this.itemsAt(revision)) };
      return { ...then.execute(txn, 0, this.newestMs).result, revision: at };
    } catch (error) {
      if (error instanceof RefusedError) return { ...this.refuse(error.reason), revision: at };
      throw error;
    }
  }

  /** The store at this moment, for later queries. It shares everything that is only appended to. */
  frozen(): ReferenceStore {
    const copy = new ReferenceStore(this.limits);
    copy.revision = this.revision;
    copy.compactRevision = this.compactRevision;
    copy.newestMs = this.newestMs;
    copy.past = this.past;
    copy.changes = this.changes;
    copy.known = Math.min(this.known, this.changes.length);
    copy.updates = this.updates;
    const leases = [...this.state.leases].map(([id, lease]) => [id, { ...lease }] as const);
    copy.state = { ...this.state, leases: new Map(leases) };
    return copy;
  }

  /** The number of changes of keys. */
  get rows(): number {
    return this.changes.length;
  }

  /** When the first lease or session expires. Infinite if there is none. */
  get nextTimerMs(): number {
    const leases = [...this.state.leases.values()].map(({ expiresAtMs }) => expiresAtMs);
    return Math.min(...leases, ...[...this.sessions.values()].map(expiry));
  }

  get status(): { keys: number; leases: number } {
    const leases = [...this.state.leases.values()].filter(({ ownKey }) => ownKey === null).length;
    return { keys: this.state.items.size, leases };
  }

  /** The events that a watch receives from a revision on. */
  events({ noPut, noDelete, withPrevious, ...span }: WatchRequest, from: number): WatchEvent[] {
    return this.changes
      .filter(({ revision }) => revision >= from)
      .filter(({ key }) => within(key, span))
      .filter(({ item }) => (item === null ? !noDelete : !noPut))
      .map(({ key, revision, item, previous }) => ({
        type: item === null ? ("delete" as const) : ("put" as const),
        item: item === null ? deleted(key, revision) : shown(item, true),
        previous: withPrevious && previous !== null ? shown(previous, true) : null,
      }));
  }

  private execute(body: Command["body"], index: number, timeMs: number): { result: CommandResult; changed: boolean } {
    this.possibleReasons = new Set();
    const draft: State = {
      items: new Map(this.state.items),
      leases: new Map([...this.state.leases].map(([id, lease]) => [id, { ...lease }])),
      leaseSequence: this.state.leaseSequence,
    };
    try {
      return this.perform(body, draft, index, timeMs);
    } catch (error) {
      if (error instanceof RefusedError) return { result: this.refuse(error.reason), changed: false };
      if (!(error instanceof QuotaError)) throw error;
      return { result: { status: "refused", revision: this.revision, refusal: error.refusal }, changed: false };
    }
  }

  private perform(
    body: Command["body"],
    draft: State,
    index: number,
    timeMs: number,
  ): { result: CommandResult; changed: boolean } {
    switch (body.kind) {
      case "txn": {
        this.checkTxn(body);
        const changes: Change[] = [];
        const txn = this.txn(body, draft, changes, timeMs);
        if (changes.length === 0) return { result: { status: "txn", revision: this.revision, txn }, changed: false };
        this.judge(draft);
        this.commit(draft, changes);
        return { result: { status: "txn", revision: this.revision, txn }, changed: true };
      }
      case "compact":
        if (body.revision > this.revision) throw new RefusedError("future_revision");
        if (this.compactRevision > 0 && body.revision <= this.compactRevision) throw new RefusedError("compacted");
        this.compactRevision = Math.max(0, body.revision);
        return { result: { status: "compacted", revision: this.revision }, changed: true };
      case "raise":
        throw new Error("the reference skips no revisions");
      case "leaseGrant": {
        if (draft.leases.has(body.id)) throw new RefusedError("lease_exists");
        const id = body.id === "0" ? pick(draft) : body.id;
        const ttlMs = Math.max(1000, body.ttlMs);
        draft.leases.set(id, { ttlMs, expiresAtMs: timeMs + ttlMs, ownKey: null });
        this.state = draft;
        return { result: { status: "lease", revision: this.revision, id, ttlMs }, changed: true };
      }
      case "leaseRevoke":
        if (!draft.leases.has(body.id)) throw new RefusedError("lease_not_found");
        if (body.spared !== undefined) throw new Error("the reference knows no owners of leases");
        this.end(body.id);
        return { result: { status: "revoked", revision: this.revision }, changed: true };
      case "waiter": {
        const queue = [...draft.items].filter(([key]) => within(key, body));
        const [found, ...tied] = queue.filter(([, item]) => item.createRevision === body.createRevision);
        if (found === undefined || tied.length > 0) throw new RefusedError("key_not_found");
        const [key, { lease }] = [fromHex(found[0]), found[1]];
        const ahead = queue.filter(([, item]) => item.createRevision < body.createRevision).length;
        if (body.action === "giveUp") {
          const changed = ahead >= body.slots!;
          if (changed) this.perform(single(deleteOperation(oneKey(key))), draft, index, timeMs);
          return { result: { status: "waiter", revision: this.revision, key, lease, ahead, ttlMs: 0 }, changed };
        }
        const terms = body.action === "leave" ? { ttlMs: 0, ownKey: null } : draft.leases.get(lease);
        if (terms === undefined || (!["leave", "renew"].includes(body.action) && terms.ownKey === null)) {
          throw new RefusedError("key_not_found");
        }
        const deletion = single(deleteOperation(oneKey(key)));
        this.perform(
          body.action === "leave" ? deletion : { kind: "leaseKeepAlive", ids: [lease] },
          draft,
          index,
          timeMs,
        );
        if (body.action.endsWith("Margin")) {
          const share = body.action === "addMargin" ? 1.5 : 1;
          this.state.leases.get(lease)!.expiresAtMs = timeMs + Math.floor(share * terms.ttlMs);
        }
        const result = { status: "waiter", revision: this.revision, key, lease, ahead, ttlMs: terms.ttlMs } as const;
        return { result, changed: true };
      }
      case "limit": {
        const { put, ...count } = referenceLimit(body, timeMs, (key) => {
          const item = draft.items.get(hex(key));
          return item && { ...item, expiresAtMs: draft.leases.get(item.lease)?.expiresAtMs ?? 0 };
        });
        if (put !== undefined) this.perform(single(put), draft, index, timeMs);
        return { result: { status: "limit", revision: this.revision, ...count }, changed: count.isCounted };
      }
      case "leaseKeepAlive": {
        const ttlsMs = body.ids.map((id) => {
          const lease = this.state.leases.get(id);
          if (lease !== undefined) lease.expiresAtMs = Math.max(lease.expiresAtMs, timeMs + lease.ttlMs);
          return lease?.ttlMs ?? null;
        });
        const changed = ttlsMs.some((ttlMs) => ttlMs !== null);
        return { result: { status: "keptAlive", revision: this.revision, ttlsMs }, changed };
      }
      case "timer": {
        const expired = [...this.state.leases].filter(
          ([, { expiresAtMs }]) => expiresAtMs <= timeMs - (body.graceMs ?? 0),
        );
        expired.sort(
          ([one, { expiresAtMs }], [other, lease]) => expiresAtMs - lease.expiresAtMs || (one < other ? -1 : 1),
        );
        for (const [id] of expired) this.end(id);
        for (const [id, session] of this.sessions) if (expiry(session) <= timeMs) this.sessions.delete(id);
        return { result: { status: "timer", revision: this.revision }, changed: true };
      }
      case "sessionOpen": {
        if (this.sessions.size >= this.limits.sessions) throw new RefusedError("too_many_sessions");
        const owner = this.author === "" ? "" : `-${encodeURIComponent(this.author)}`;
        const id = `${index.toString(36)}-${timeMs.toString(36)}${owner}`;
        this.sessions.set(id, { ttlMs: body.ttlMs, usedMs: timeMs, commands: new Map() });
        return { result: { status: "session", revision: this.revision, id }, changed: true };
      }
      case "trimSessions":
      case "reclaim":
      case "expireIdempotency":
      case "stopConversion":
        throw new Error("the reference has no limit of room");
      case "trimIdempotency": {
        const firstKept = this.remembered.findIndex((entry) => timeMs - entry.timeMs < 2 * 60_000);
        this.remembered.splice(0, Math.min(1024, firstKept < 0 ? this.remembered.length : firstKept));
        return { result: { status: "timer", revision: this.revision }, changed: true };
      }
    }
  }

  private judge(draft: State): void {
    if (this.quota === null) return;
    const { prefixes, maxKeys, maxBytes } = this.quota;
    const [before, after] = [this.state, draft].map(({ items }) => usageOf(items, prefixes));
    for (const [unit, limit] of [["keys", maxKeys] as const, ["bytes", maxBytes] as const]) {
      const isExceeded = limit > 0 && after![unit] > limit && after![unit] > before![unit];
      if (isExceeded) throw new QuotaError({ reason: "quota_exceeded", unit, used: before![unit], limit });
    }
  }

  private commit(draft: State, changes: readonly Change[]): void {
    this.state = draft;
    this.revision += 1;
    this.updates.set(this.revision, { timeMs: this.newestMs, author: this.author });
    this.changes.push(...changes);
    this.past.set(this.revision, new Map(draft.items));
  }

  /** Ends a lease with its keys. */
  private end(id: string): void {
    const draft = { ...this.state, items: new Map(this.state.items), leases: new Map(this.state.leases) };
    const changes = this.keysOfLease(draft, id).map((key) => this.remove(draft, key));
    draft.leases.delete(id);
    if (changes.length > 0) this.commit(draft, changes);
    else this.state = draft;
  }

  private checkTxn(txn: TxnOperation): void {
    const tooMany = (one: TxnOperation, left: number): boolean => {
      const most = Math.max(one.compares.length, one.success.length, one.failure.length);
      const nested = [...one.success, ...one.failure].filter((operation) => operation.kind === "txn");
      return most > left || nested.some((inner) => tooMany(inner, left - most));
    };
    if (tooMany(txn, 128)) throw new RefusedError("too_many_operations");
    for (const branch of [txn.success, txn.failure]) checkIntervals(branch);
  }

  /** Compares see the state before the transaction. Operations see earlier operations. */
  private txn(txn: TxnOperation, draft: State, changes: Change[], timeMs: number): TxnResult {
    const path = (one: TxnOperation): readonly Operation[] => (this.succeeds(one) ? one.success : one.failure);
    const steps = (operations: readonly Operation[]): Operation[] =>
      operations.flatMap((operation) => (operation.kind === "txn" ? steps(path(operation)) : [operation]));
    const reasons = steps(path(txn)).flatMap((step) => this.reasonsAgainst(step));
    this.possibleReasons = new Set(reasons);
    if (reasons[0] !== undefined) throw new RefusedError(reasons[0]);
    const run = (one: TxnOperation): TxnResult => ({
      kind: "txn",
      succeeded: this.succeeds(one),
      results: path(one).map((step) => (step.kind === "txn" ? run(step) : this.step(step, draft, changes, timeMs))),
    });
    return run(txn);
  }

  private succeeds({ compares }: TxnOperation): boolean {
    return compares.every((compare) => {
      const items = spanned(this.state.items, compare);
      if (items.length === 0) return compare.target !== "value" && matches(compare, null);
      return items.every((item) => matches(compare, item));
    });
  }

  private reasonsAgainst(step: Operation): Reason[] {
    if (step.kind === "range") {
      if (step.revision > this.revision) return ["future_revision"];
      return step.revision > 0 && step.revision < this.compactRevision ? ["compacted"] : [];
    }
    if (step.kind === "put") {
      const reasons: Reason[] = [];
      const key = hex(step.key);
      if ((step.ignoreValue || step.ignoreLease) && !this.state.items.has(key)) reasons.push("key_not_found");
      const lease = this.state.leases.get(step.lease);
      if (step.lease !== "0" && (lease === undefined || (lease.ownKey !== null && lease.ownKey !== key))) {
        reasons.push("lease_not_found");
      }
      return reasons;
    }
    if (step.kind === "increment") {
      const item = this.state.items.get(hex(step.key));
      const before = item === undefined ? "0" : text(item.value);
      if (!/^-?\d{1,19}$/.test(before) || BigInt.asIntN(64, BigInt(before)) !== BigInt(before)) return ["not_a_number"];
      const sum = BigInt(before) + BigInt(step.delta);
      if (BigInt.asIntN(64, sum) !== sum) return ["number_overflow"];
      if (step.limits !== undefined && sum < BigInt(step.limits.min)) return ["number_below_min"];
      return step.limits !== undefined && sum > BigInt(step.limits.max) ? ["number_above_max"] : [];
    }
    return [];
  }

  private step(step: Operation, draft: State, changes: Change[], timeMs: number): OperationResult {
    switch (step.kind) {
      case "range":
        return this.range(step, step.revision <= 0 ? draft.items : this.itemsAt(step.revision));
      case "put": {
        const found = draft.items.get(hex(step.key));
        const own = step.ttlMs > 0 ? pick(draft) : null;
        const lease = step.ignoreLease ? (found?.lease ?? "0") : (own ?? step.lease);
        const content = step.ignoreValue && found !== undefined ? found : step;
        const item = this.put(draft, changes, step.key, content, lease);
        if (own !== null) grantOwn(draft, own, step.key, step.ttlMs, timeMs);
        const previous =
          found === undefined || step.previous === "none" ? null : shown(found, step.previous === "values");
        return { kind: "put", created: found === undefined, lease, previous, ...revisions(item) };
      }
      case "increment": {
        const found = draft.items.get(hex(step.key));
        const before = found === undefined ? 0n : BigInt(text(found.value));
        const value = String(before + BigInt(step.delta));
        const ttlMs = found === undefined ? (step.limits?.ttlMs ?? 0) : 0;
        const own = ttlMs > 0 ? pick(draft) : null;
        const { contentType, metadata, lease } = found ?? { contentType: "", metadata: "", lease: own ?? "0" };
        const item = this.put(draft, changes, step.key, { value: bytes(value), contentType, metadata }, lease);
        if (own !== null) grantOwn(draft, own, step.key, ttlMs, timeMs);
        return { kind: "increment", created: found === undefined, value, ...revisions(item) };
      }
      case "delete": {
        const found = spanned(draft.items, step);
        for (const item of found) changes.push(this.remove(draft, hex(item.key)));
        const previous = step.previous === "none" ? [] : found.map((item) => shown(item, step.previous === "values"));
        return { kind: "delete", deleted: found.length, previous };
      }
      case "txn":
        throw new Error("a transaction is no step");
    }
  }

  private put(
    draft: State,
    changes: Change[],
    key: Uint8Array,
    { value, contentType, metadata }: Pick<Stored, "value" | "contentType" | "metadata">,
    lease: string,
  ): Stored {
    const found = draft.items.get(hex(key));
    const modRevision = this.revision + 1;
    const item: Stored = {
      key: key.slice(),
      createRevision: found?.createRevision ?? modRevision,
      modRevision,
      version: (found?.version ?? 0) + 1,
      lease,
      contentType,
      metadata,
      valueBytes: value.length,
      value: value.slice(),
    };
    if (found !== undefined && found.lease !== lease) dropOwnLease(draft, found.lease);
    draft.items.set(hex(key), item);
    changes.push({ revision: modRevision, key: hex(key), item, previous: found ?? null });
    return item;
  }

  private remove(draft: State, key: Key): Change {
    const previous = draft.items.get(key);
    if (previous === undefined) throw new Error("the key does not exist");
    dropOwnLease(draft, previous.lease);
    draft.items.delete(key);
    return { revision: this.revision + 1, key, item: null, previous };
  }

  private range(operation: RangeOperation, items: ReadonlyMap<Key, Stored>): RangeResult {
    const all = spanned(items, operation);
    if (operation.countOnly) return { kind: "range", items: [], count: all.length, more: false };
    const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision, limit } = operation;
    const kept = all
      .filter(({ modRevision }) => minModRevision === 0 || modRevision >= minModRevision)
      .filter(({ modRevision }) => maxModRevision === 0 || modRevision <= maxModRevision)
      .filter(({ createRevision }) => minCreateRevision === 0 || createRevision >= minCreateRevision)
      .filter(({ createRevision }) => maxCreateRevision === 0 || createRevision <= maxCreateRevision);
    const direction = operation.sortOrder === "descend" ? -1 : 1;
    kept.sort((one, other) => direction * compareBy(operation.sortTarget, one, other));
    const cut = limit > 0 ? kept.slice(0, limit) : kept;
    return {
      kind: "range",
      items: cut.map((item) => shown(item, !operation.keysOnly)),
      count: all.length,
      more: cut.length < kept.length,
    };
  }

  private list(query: ListQuery): { items: Item[]; commonPrefixes: Uint8Array[]; next: Uint8Array | null } {
    const { prefix, start, end, after, reverse, delimiter, limit, keysOnly } = query;
    const entries = new Map<Key, Stored | null>();
    for (const [key, item] of [...this.itemsAt(query.revision)].sort(([one], [other]) => (one < other ? -1 : 1))) {
      if (!key.startsWith(hex(prefix))) continue;
      if (start !== null && key < hex(start)) continue;
      if (end !== null && key >= hex(end)) continue;
      // In Latin-1 strings a delimiter has the same position as in the bytes.
      const at = delimiter.length === 0 ? -1 : text(item.key).indexOf(text(delimiter), prefix.length);
      if (at < 0) entries.set(key, item);
      else entries.set(hex(item.key.subarray(0, at + delimiter.length)), null);
    }
    const names = [...entries.keys()].sort();
    if (reverse) names.reverse();
    const behind = names.filter((name) => after === null || (reverse ? name < hex(after) : name > hex(after)));
    const page = behind.slice(0, limit);
    const items = page.map((name) => entries.get(name)).filter((item) => item !== null && item !== undefined);
    const last = page.at(-1);
    return {
      items: items.map((item) => shown(item, !keysOnly)),
      commonPrefixes: page.filter((name) => entries.get(name) === null).map(fromHex),
      next: page.length < behind.length && last !== undefined ? fromHex(last) : null,
    };
  }

  private itemsAt(revision: number): ReadonlyMap<Key, Stored> {
    if (revision > this.revision) throw new RefusedError("future_revision");
    if (revision > 0 && revision < this.compactRevision) throw new RefusedError("compacted");
    return revision <= 0 ? this.state.items : this.past.get(revision)!;
  }

  private keysOfLease({ items }: State, id: string): Key[] {
    return [...items]
      .filter(([, { lease }]) => lease === id)
      .map(([key]) => key)
      .sort();
  }

  private refuse(reason: Reason): { status: "refused"; revision: number; refusal: StoreRefusal } {
    const refusal: StoreRefusal =
      reason === "compacted" ? { reason, compactRevision: this.compactRevision } : { reason };
    return { status: "refused", revision: this.revision, refusal };
  }
}

/** The rule of etcd's `checkIntervals`, implemented a second time. */
function checkIntervals(operations: readonly Operation[]): { puts: Set<Key>; deletes: KeySpan[] } {
  const deletes: KeySpan[] = operations.filter((operation) => operation.kind === "delete");
  const puts = new Set<Key>();
  for (const operation of operations) {
    if (operation.kind !== "txn") continue;
    const branches = [checkIntervals(operation.success), checkIntervals(operation.failure)];
    const fresh = new Set(branches.flatMap((branch) => [...branch.puts]));
    for (const key of fresh) {
      if (puts.has(key) || deletes.some((span) => within(key, span))) throw new RefusedError("duplicate_key");
    }
    for (const key of fresh) puts.add(key);
    deletes.push(...branches.flatMap((branch) => branch.deletes));
  }
  for (const operation of operations) {
    if (operation.kind !== "put" && operation.kind !== "increment") continue;
    const key = hex(operation.key);
    if (puts.has(key) || deletes.some((span) => within(key, span))) throw new RefusedError("duplicate_key");
    puts.add(key);
  }
  return { puts, deletes };
}

function isLimited(operation: Operation): boolean {
  if (operation.kind !== "txn") return operation.kind === "increment" && operation.limits !== undefined;
  return [...operation.success, ...operation.failure].some(isLimited);
}

function matches(compare: Compare, item: Stored | null): boolean {
  const order = orderOf(compare, item);
  if (compare.result === "equal") return order === 0;
  if (compare.result === "notEqual") return order !== 0;
  return compare.result === "greater" ? order > 0 : order < 0;
}

function orderOf(compare: Compare, item: Stored | null): number {
  switch (compare.target) {
    case "value":
      return compareTexts(hex(item?.value ?? new Uint8Array(0)), hex(compare.operand));
    case "lease":
      return (
        Number(BigInt(item?.lease ?? "0") > BigInt(compare.operand)) -
        Number(BigInt(item?.lease ?? "0") < BigInt(compare.operand))
      );
    case "version":
      return (item?.version ?? 0) - compare.operand;
    case "create":
      return (item?.createRevision ?? 0) - compare.operand;
    case "mod":
      return (item?.modRevision ?? 0) - compare.operand;
  }
}

function compareBy(target: RangeOperation["sortTarget"], one: Stored, other: Stored): number {
  switch (target) {
    case "key":
      return compareTexts(hex(one.key), hex(other.key));
    case "value":
      return compareTexts(hex(one.value), hex(other.value));
    case "version":
      return one.version - other.version;
    case "create":
      return one.createRevision - other.createRevision;
    case "mod":
      return one.modRevision - other.modRevision;
  }
}

function compareTexts(one: string, other: string): number {
  return one === other ? 0 : one < other ? -1 : 1;
}

/** In the order of the keys. */
function spanned(items: ReadonlyMap<Key, Stored>, span: KeySpan): Stored[] {
  const found = [...items].filter(([key]) => within(key, span));
  return found.sort(([one], [other]) => (one < other ? -1 : 1)).map(([, item]) => item);
}

function within(key: Key, { key: from, rangeEnd }: KeySpan): boolean {
  if (rangeEnd === null) return key === hex(from);
  return key >= hex(from) && (hex(rangeEnd) === "00" || key < hex(rangeEnd));
}

function usageOf(
  items: ReadonlyMap<Key, Stored>,
  prefixes: readonly Uint8Array[],
): { readonly keys: number; readonly bytes: number } {
  const counting = [...items].filter(
    ([key]) => prefixes.length === 0 || prefixes.some((prefix) => key.startsWith(hex(prefix))),
  );
  const bytesOf = ([key, { value, contentType, metadata }]: readonly [Key, Stored]): number => {
    const details = contentType.length + new TextEncoder().encode(metadata).length;
    return key.length / 2 + value.length + (details > 64 ? details : 0);
  };
  return { keys: counting.length, bytes: counting.reduce((all, item) => all + bytesOf(item), 0) };
}

function grantOwn(draft: State, id: string, key: Uint8Array, givenMs: number, timeMs: number): void {
  const ttlMs = Math.max(1000, givenMs);
  draft.leases.set(id, { ttlMs, expiresAtMs: timeMs + ttlMs, ownKey: hex(key) });
}

function dropOwnLease(draft: State, id: string): void {
  if (draft.leases.get(id)?.ownKey !== null) draft.leases.delete(id);
}

function pick(draft: State): string {
  for (;;) {
    const id = String(2 ** 52 + draft.leaseSequence);
    draft.leaseSequence += 1;
    if (!draft.leases.has(id)) return id;
  }
}

function expiry({ usedMs, ttlMs }: SessionRecord): number {
  return usedMs + ttlMs + Math.ceil(ttlMs / 8);
}

function revisions({
  createRevision,
  modRevision,
  version,
}: Stored): Pick<Stored, "createRevision" | "modRevision" | "version"> {
  return { createRevision, modRevision, version };
}

function shown(item: Stored, withValue: boolean): Item {
  return { ...item, value: withValue ? Uint8Array.from(item.value) : null };
}

function deleted(key: Key, modRevision: number): Item {
  const none = { createRevision: 0, version: 0, lease: "0", contentType: "", metadata: "", valueBytes: 0 };
  return { key: fromHex(key), modRevision, ...none, value: null };
}
