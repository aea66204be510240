/**
 * The queue behind a lock or an election: one key for each waiter, under a common prefix, in the order of creation.
 *
 * This is etcd's recipe. A client that wants the lock puts a key with a lease, its waiter. The revision at which that
 * key was created is its fencing token, and the waiter with the lowest token holds the lock. The rank of a waiter says
 * how many are ahead of it.
 *
 * Keys that a restore has written together share a fencing token, so none of them is first until its client has entered
 * again.
 */

import { equalBytes } from "../../../support/bytes/compare.ts";
import { concatenate } from "../../../support/bytes/records.ts";
import { type Access, covers } from "../access/access.ts";
import { foundIn } from "../answers.ts";
import { ApiError, ignoring, inDoubt } from "../../../group/base/errors.ts";
import type { Compare, KeySpan, Operation, RangeOperation, TxnOperation, WaiterCommand } from "../../model/model.ts";
import { deleteOperation, keyHas, oneKey, putOperation, rangeOperation, single } from "../../model/operations.ts";
import { exactlyOnce, type Repetition, StoreClient, type StoreOutcome } from "../store.ts";
import { defaultTimeoutMs } from "../../../group/base/target.ts";
import {
  type QueueMoment,
  type QueueRank,
  type Rank,
  rankIn,
  type Renewed,
  type QueueStatus,
  type Waiter,
  type WaiterId,
  type WaiterName,
  waiterOf,
} from "./waiter.ts";
import { withRemedy } from "../../../group/base/advice.ts";

const oldestFirst = { sortTarget: "create", sortOrder: "ascend" } as const;
const nothing = new Uint8Array(0);
const encoder = new TextEncoder();

export class WaitQueue {
  readonly store: StoreClient;
  private readonly name: Uint8Array;
  private readonly prefix: Uint8Array;
  readonly span: KeySpan;

  /** @param name the name as in etcd's locks and elections; the keys of waiters start with it and a slash */
  constructor(store: StoreClient, name: Uint8Array) {
    this.store = store;
    this.name = name;
    this.prefix = joined(name, "/");
    // "0" is the character that follows "/".
    this.span = { key: this.prefix, rangeEnd: joined(name, "0") };
  }

  /**
   * The same queue with a longer timeout. Its calls are short, so a single attempt still gets at most the default
   * timeout.
   */
  withTimeout(timeoutMs: number): WaitQueue {
    const { cluster, target } = this.store;
    return new WaitQueue(
      new StoreClient(cluster, { ...target, timeoutMs, maxPatienceMs: defaultTimeoutMs }),
      this.name,
    );
  }

  keyOf(ending: string): Uint8Array {
    return joined(this.prefix, ending);
  }

  /** The first waiter, if there is one. */
  first(): Promise<QueueRank> {
    return this.read(rangeOperation({ ...this.span, ...oldestFirst, limit: 1 }));
  }

  /** The first waiters in their order, without values. */
  list(limit: number): Promise<QueueRank> {
    return this.read(rangeOperation({ ...this.span, limit, ...oldestFirst, keysOnly: true }));
  }

  /** Reads a waiter and those before it in one read, because the queue could change between two. */
  async rank(token: number): Promise<Rank> {
    const ranked = await this.store.ask({ kind: "rank", ...this.span, createRevision: token });
    return rankIn(foundIn("range", ranked), token);
  }

  /** The waiter of a key at a revision, 0 for the latest. */
  at(key: Uint8Array, revision = 0): Promise<QueueRank> {
    return this.read(rangeOperation({ ...oneKey(key), revision }));
  }

  /** The present waiter of a key, without its value. */
  named(key: Uint8Array): Promise<QueueRank> {
    return this.read(rangeOperation({ ...oneKey(key), keysOnly: true }));
  }

  /** The waiter with this token, or the first with this lease; without its value. */
  async find(by: WaiterId): Promise<Waiter | undefined> {
    const bounds = "token" in by ? { minCreateRevision: by.token, maxCreateRevision: by.token } : {};
    const { waiters } = await this.read(rangeOperation({ ...this.span, ...oldestFirst, ...bounds, keysOnly: true }));
    const found = waiters.find(({ lease }) => "token" in by || lease === by.lease);
    // The key is copied, because it refers to the buffer of the whole response, and would keep that in memory.
    return found && { ...found, key: found.key.slice(), value: nothing };
  }

  /** Changes the value of a waiter. If the waiter is gone, the transaction has not `succeeded`. */
  change(waiter: Waiter, value: Uint8Array, repetition: Repetition): Promise<StoreOutcome<"txn">> {
    return this.store.txn(changeOf(waiter, value), repetition);
  }

  /**
   * For a repeated `change` whose waiter is gone by now. Reads the waiter from the history, and returns it with the
   * result of the earlier attempt that had the same idempotency key. Throws `reason` if there was none.
   */
  async recallChange(
    token: number,
    value: Uint8Array,
    repetition: Repetition,
    reason: ApiError,
  ): Promise<{ readonly waiter: Waiter; readonly answer: StoreOutcome<"txn"> }> {
    const taken = rangeOperation({ ...this.span, revision: token, minCreateRevision: token, keysOnly: true });
    const { waiters } = await this.read(taken).catch((error: unknown) => {
      if (!(error instanceof ApiError)) throw error;
      // Without the waiter there is no fingerprint to ask for.
      if (error.code === "compacted") throw inDoubt(reason);
      throw error.code === "future_revision" ? reason : error;
    });
    const [waiter] = waiters;
    if (waiter === undefined) throw reason;
    return { waiter, answer: await this.store.recall("txn", changeOf(waiter, value), repetition, reason) };
  }

  /** Deletes a waiter. A lease of its own ends with it. */
  async leave(waiter: Pick<Waiter, "key" | "token">): Promise<QueueMoment & { readonly existed: boolean }> {
    // Tokens are unique, so a retry is harmless. An earlier attempt may have deleted the waiter.
    const deletion = ifExists(waiter, deleteOperation(oneKey(waiter.key)));
    const { txn, ambiguous, revision, position } = await this.store.txn(deletion, { harmless: true });
    return { existed: txn.succeeded || ambiguous, revision, position };
  }

  /**
   * Deletes a waiter unless it is among the oldest `slots`, in one step. Suppose that a caller first read that it is
   * not admitted, and deleted its waiter a round trip later. A free slot could pass to that waiter meanwhile, and go
   * unused. In a rush, each slot would pass from one leaving waiter to the next.
   */
  async giveUp(waiter: Waiter, slots: number): Promise<QueueStatus> {
    if (slots === 1) return await this.giveUpUnlessFirst(waiter);
    const command = { kind: "waiter", ...this.span, createRevision: waiter.token, action: "giveUp", slots } as const;
    const done = await this.store.command("waiter", command, { harmless: true }).catch(ignoring("key_not_found"));
    // The waiter has expired, or an earlier attempt has deleted it.
    if (done === undefined) return { ...(await this.rank(waiter.token)), waiter: undefined };
    return { ...done, waiter: done.ahead < slots && equalBytes(done.key, waiter.key) ? waiter : undefined };
  }

  /** A waiter is first if all other keys are newer, which a transaction can compare. */
  private async giveUpUnlessFirst(waiter: Waiter): Promise<QueueStatus> {
    const { key, token } = waiter;
    const noneOlder = { ...this.span, target: "create", result: "greater", operand: token - 1 } as const;
    const compares = [keyHas(key, "create", token), noneOlder];
    const failure = [ifExists(waiter, deleteOperation(oneKey(key)))];
    const [{ txn, revision, position }, { ahead, before }] = await Promise.all([
      this.store.txn({ kind: "txn", compares, success: [], failure }, { harmless: true }),
      this.rank(token),
    ]);
    if (txn.succeeded && before[0]?.token !== token) return { waiter, ahead: 0, revision, position };
    return { waiter: undefined, ahead: Math.max(1, ahead), revision, position };
  }

  /** Deletes the waiter with this token, or the first with this lease. Undefined if there is none. */
  async release(by: WaiterId): Promise<(QueueMoment & { readonly waiter: WaiterName }) | undefined> {
    // With its key, a repetition still learns which waiter it has deleted.
    const atOnce = await this.step(by, "leave", exactlyOnce());
    if (atOnce !== undefined) return atOnce;
    const waiter = await this.find(by);
    if (waiter === undefined) return undefined;
    const { existed, ...moment } = await this.leave(waiter);
    return existed ? { ...moment, waiter } : undefined;
  }

  /** Renews the lease of a waiter, and returns its rank. Undefined if the waiter is gone. */
  async renew(by: WaiterId): Promise<Renewed | undefined> {
    const isLimited = (this.store.target.access?.writes ?? null) !== null;
    const atOnce = await this.step(by, isLimited ? "renewOwn" : "renew", { harmless: true });
    if (atOnce !== undefined) return atOnce;
    // The lease may have other keys, and a refused request must not extend their life.
    const found = await this.find(by);
    if (found === undefined) return undefined;
    const [ttlMs] = (await this.store.keepAlive([found.lease])).ttlsMs;
    if (ttlMs === undefined || ttlMs === null) return undefined;
    // If the waiter exists after the renewal, it existed throughout.
    const { waiter, ahead, revision, position } = await this.rank(found.token);
    return waiter && { waiter, ttlMs, ahead, revision, position };
  }

  /** Renews a waiter's own lease with or without `waiterMarginMs`. False if that had no effect. */
  async setMargin({ token }: Waiter, action: "addMargin" | "dropMargin"): Promise<boolean> {
    return (await this.step({ token }, action, { harmless: true })) !== undefined;
  }

  /** Whether a caller may change all waiters. */
  isWritableBy(access: Access | undefined): boolean {
    return access === undefined || (covers(access.writes, this.span) && access.role !== "reader");
  }

  /** Deletes a waiter that only this request knows. Uses the rights with which the request began, which may have ended since. */
  async abandon(waiter: Waiter, condition: Compare = keyHas(waiter.key, "create", waiter.token)): Promise<void> {
    const { cluster, target } = this.store;
    const access = target.access && { ...target.access, expiresAtMs: null, renew: undefined };
    await new StoreClient(cluster, { ...target, access })
      .txn({ ...single(deleteOperation(oneKey(waiter.key))), compares: [condition] }, { harmless: true })
      .catch(() => undefined);
  }

  /**
   * Finds and changes a waiter in one command. Returns undefined if that had no effect, and the caller may then try
   * separate reads and writes. Those can still succeed with a token that several waiters share, a
   * lease whose rights need a check, or a full store.
   */
  private async step(
    by: WaiterId,
    action: WaiterCommand["action"],
    repetition: Repetition,
  ): Promise<Renewed | undefined> {
    if (!("token" in by) || !this.isWritableBy(this.store.target.access)) return undefined;
    const { token } = by;
    const command = { kind: "waiter", ...this.span, createRevision: token, action } as const;
    const done = await this.store.tryCommand("waiter", command, repetition).catch(ignoringFullStore);
    if (done === undefined) return undefined;
    const { key, lease, ttlMs, ahead, revision, position } = done;
    return { waiter: { key, token, lease }, ttlMs, ahead, revision, position };
  }

  private async read(operation: RangeOperation): Promise<QueueRank> {
    const { range, revision, position } = await this.store.range(operation);
    return { waiters: range.items.map(waiterOf), count: range.count, revision, position };
  }
}

function ignoringFullStore(error: unknown): undefined {
  if (!(error instanceof ApiError) || error.code !== "store_full" || error.ambiguous) throw error;
  return undefined;
}

function changeOf({ key, token, metadata }: Waiter, value: Uint8Array): TxnOperation {
  return ifExists({ key, token }, putOperation({ key, value, metadata, ignoreLease: true }));
}

function ifExists({ key, token }: Pick<Waiter, "key" | "token">, operation: Operation): TxnOperation {
  return { ...single(operation), compares: [keyHas(key, "create", token)] };
}

function joined(first: Uint8Array, text: string): Uint8Array {
  return concatenate([first, encoder.encode(text)]);
}

const maxNameBytes = 256;

/** Throws an `ApiError` if the name is invalid. */
export function checkedName(name: unknown): string {
  const isText = typeof name === "string" && name.isWellFormed() && !name.includes("\uFFFD");
  const length = isText ? encoder.encode(name).length : 0;
  if (isText && length >= 1 && length <= maxNameBytes) return name;
  const rule = `A name must have 1 to ${maxNameBytes} bytes of UTF-8.`;
  throw new ApiError("invalid_name", withRemedy("invalid_name", rule));
}

/**
 * The name in etcd's API, which shares its locks and elections with the REST API. Slashes are encoded: otherwise the waiters of
 * `a/b` would belong to `a` as well.
 */
export function storedName(kind: "locks" | "elections" | "_raft", name: string): Uint8Array {
  return encoder.encode(`${kind}/${name.replaceAll("%", "%25").replaceAll("/", "%2F")}`);
}
