/**
 * The budget of memory that the Worker and all nodes of an isolate share.
 *
 * An isolate has 128 MB, and the platform resets it with all its requests and objects if they exceed that. JavaScript
 * can't ask how much is in use. So code estimates what a piece of work will take, and first reserves a share of that
 * size. Each share belongs to the pool of its use, such as `bodies` or `answers` (`memory-pools.ts`).
 *
 * docs/internals/memory.md has the rules, and the large items that are not counted. These small ones are not counted
 * either: the fixed part of a node's WebSockets, the descriptions of a class's tables, 8 MiB of recent reads of wrapped
 * classes and about 4 MiB for their ids, the leaders of up to 10,000 groups at 2 kB each, about 4 MiB of the rights of
 * etcd's users, up to 64 kB for an unread watch over server-sent events, and the few responses that wait in a stream of
 * etcd's API.
 */

import { budgetMiB, type MemoryUse, type PoolRule, poolRules } from "./memory-pools.ts";
import { Slots } from "./slots.ts";
import { Deadline, pause } from "../time/time.ts";

const mebibyte = 1024 * 1024;

export const memoryLimitBytes = budgetMiB * mebibyte;

/**
 * The memory that all WebSockets of commands share. A stream that has the pool to itself may need more, and takes the
 * rest from `bodies`, like a batch of its size.
 */
export const maxCommandBytes = poolRules.commands.capMiB * mebibyte;

/** A body or a message up to this size is short, and never waits behind long ones. */
export const smallBytes = 16 * 1024;

/** A node has a command in memory this many times: as it arrived, and as a row of the log or a frame. */
export const commandCopies = 2;

/**
 * The request for which a call to a node is made. It keeps the share of the node's answer, one at a time, until its own
 * response is sent.
 */
export interface AnswerHolder {
  /** Releases the share of the former answer, and takes over this one. */
  holdAnswer(share: Share | undefined): void;
  /** A share of `values` that lasts until the response. */
  valueShare?(): Share;
  /** Takes the request out of the open ones, because it now counts among the watches. */
  leaveRequests?(): void;
}

/** An answer is in the Worker's memory this many times: as bytes, as text, and as JSON. */
export const answerCopies = 3;

/**
 * The memory for the reports in one survey of the deployment's health, if the survey covers the largest allowed number
 * of groups.
 */
export const maxSurveyBytes = 16 * mebibyte;

/** The interval at which a kept share is renewed, and the time after which it lapses without that. */
const renewalMs = 500;
const leaseMs = 5000;
/**
 * A waiting share polls for memory, after this time for each position that it has in the queue. If it stops polling for
 * `waitingLeaseMs`, it loses its queue position.
 */
const pollMs = 4;
const maxPollMs = 250;
const waitingLeaseMs = 1500;
/** The shortest interval between two searches for lapsed shares. */
const sweepMs = 100;

/** The shares of one use. */
class Pool {
  bytes = 0;
  readonly holders = new Set<Share>();
  /** The shares that are waiting for more memory, the oldest first. */
  waiting: Share[] = [];
  readonly rule: PoolRule;
  readonly floorBytes: number;
  readonly capBytes: number;

  constructor(rule: PoolRule, limitBytes: number) {
    this.rule = rule;
    this.floorBytes = (rule.floorMiB * limitBytes) / budgetMiB;
    this.capBytes = (rule.capMiB * limitBytes) / budgetMiB;
  }

  get admitsWaiting(): boolean {
    return this.rule.policy === "wait" && this.waiting.length < (this.rule.maxWaiting ?? Infinity);
  }
}

/** Even the shortest request takes this much while it waits for its group. Measured in workerd 1.20261023. */
export const requestBytes = 11_000;
export const maxOpenRequests = 5000;

/** What an open request takes with the copies of the keys in its URL. */
export function requestBytesFor(url: string): number {
  return requestBytes + 5 * Math.max(0, url.length - 256);
}

/**
 * The memory of an open watch in the Worker and at its node. A `plain` watch only passes its events on. A `stateful`
 * watch also has the state of a waiter, an observer or a stream of etcd's API. Measured for events and waiters in
 * workerd 1.20261023.
 */
export const watchBytes = { plain: 13 * 1024, stateful: 24 * 1024 } as const;
export const maxWatchesBytes = 64 * mebibyte;

/**
 * The memory of an open watch, including the copies of its key and of the end of its range. `keyBytes` is the length of
 * both together.
 */
export function watchBytesFor(kind: keyof typeof watchBytes, keyBytes: number): number {
  return watchBytes[kind] + 6 * Math.max(0, keyBytes - 64);
}

/**
 * How long an open request or watch counts without a renewal (`Slots`). Watches stay for hours, so they are renewed
 * less often.
 */
const slotLeaseMs = { requests: 10_000, watches: 30_000 } as const;

/**
 * For `isCrowdedOut`. A body of any size is accepted while open requests and watches take at most this much, and a body
 * up to this size is accepted however much they take.
 */
const modestBytes = 16 * mebibyte;

export class MemoryBudget {
  /** The requests without a response. */
  readonly requests: Slots = new Slots(this, maxOpenRequests * requestBytes, requestBytes, slotLeaseMs.requests);
  /** The watches that pass through the Worker, by their `watchBytes`. */
  readonly watches: Slots = new Slots(this, maxWatchesBytes, watchBytes.plain, slotLeaseMs.watches);
  readonly limitBytes: number;
  private readonly pools = new Map<MemoryUse, Pool>();
  private totalBytes = 0;
  private shares = 0;
  private sweptAtMs = 0;

  constructor(limitBytes = memoryLimitBytes) {
    this.limitBytes = limitBytes;
  }

  /** Returns an empty share. @param owner see `dropAll` */
  share(use: MemoryUse, owner?: string): Share {
    this.shares += 1;
    return new Share(this, use, this.shares, owner);
  }

  usedBytes(use: MemoryUse): number {
    const pool = this.pool(use);
    if (pool.bytes > 0) this.sweep();
    return pool.bytes;
  }

  /** What this use may have in total at present. */
  allowedBytes(use: MemoryUse): number {
    const own = this.usedBytes(use);
    const left = own + Math.min(this.limitBytes - this.totalBytes, this.spareBytes);
    const { floorBytes, capBytes } = this.pool(use);
    return Math.max(floorBytes, Math.min(capBytes, left));
  }

  /** What no share and no slot has taken of an isolate's budget. */
  get spareBytes(): number {
    return memoryLimitBytes - this.totalBytes - this.requests.bytes - this.watches.bytes;
  }

  /** Whether open requests and watches leave too little for a share, even if it has its use to itself. Only new work is refused. */
  isCrowdedOut(use: MemoryUse, bytes: number): boolean {
    if (bytes <= modestBytes || !["bodies", "imports", "comparisons"].includes(use)) return false;
    this.sweep();
    const slotBytes = this.requests.bytes + this.watches.bytes;
    return slotBytes > modestBytes && slotBytes + bytes > memoryLimitBytes;
  }

  /** 1 or more when the use has all that it may have. */
  load(use: MemoryUse): number {
    const bytes = this.usedBytes(use);
    return bytes === 0 ? 0 : bytes / this.allowedBytes(use);
  }

  /** Called when an object starts. Its last instance may have ended without releasing anything. */
  dropAll(owner: string): void {
    for (const share of this.all()) if (share.owner === owner) share.drop();
  }

  /** For `Share` only. */
  pool(use: MemoryUse): Pool {
    return this.pools.getOrInsertComputed(use, () => new Pool(poolRules[use], this.limitBytes));
  }

  /** For `Share` only. */
  add(pool: Pool, bytes: number): void {
    pool.bytes += bytes;
    this.totalBytes += bytes;
  }

  /** Drops the shares and slots whose owners have stopped renewing them. */
  sweep(): void {
    const nowMs = Date.now();
    // Requests and objects of one isolate have different clocks.
    if (Math.abs(nowMs - this.sweptAtMs) < sweepMs) return;
    this.sweptAtMs = nowMs;
    for (const pool of [...this.all(), this.requests, this.watches]) pool.lapseBy(nowMs);
  }

  private all(): Share[] {
    return [...this.pools.values()].flatMap(({ holders, waiting }) => [...holders, ...waiting]);
  }
}

/**
 * A part of the budget. The platform ends requests and objects without running their `finally`, so each share lapses
 * unless its owner renews it. One that has lapsed although its owner still runs counts again at its next renewal.
 */
export class Share {
  readonly use: MemoryUse;
  readonly owner: string | undefined;
  /** What the owner holds. */
  bytes = 0;
  /** Runs in any event that finds that this share has lapsed. */
  onLapse: (() => void) | null = null;
  private readonly budget: MemoryBudget;
  private readonly pool: Pool;
  private readonly number: number;
  /** The same as `bytes`, or 0 if this share has lapsed. */
  private countedBytes = 0;
  private untilMs = 0;
  /** When a search first found that it had not been renewed. */
  private overdueAtMs: number | null = null;
  /** Identifies the chain of timers that renews this share. A timer can't be canceled from another request. */
  private keeper: object | null = null;
  private timer: ReturnType<typeof setTimeout> | undefined;
  private isOfObject = false;
  private isWaiting = false;

  constructor(budget: MemoryBudget, use: MemoryUse, number: number, owner: string | undefined) {
    this.budget = budget;
    this.use = use;
    this.pool = budget.pool(use);
    this.number = number;
    this.owner = owner;
  }

  /** Counts memory that is already in use, in place of the former amount, for this long. */
  hold(bytes: number, forMs = leaseMs): void {
    this.bytes = bytes;
    this.untilMs = Date.now() + forMs;
    this.overdueAtMs = null;
    this.count(bytes);
  }

  /**
   * Renews this share from the present request until it is released.
   *
   * @param onRenewal runs in the present request, too
   */
  keep(onRenewal?: () => void): void {
    const keeper = (this.keeper = {});
    const renew = (): void => {
      if (this.keeper !== keeper) return;
      this.hold(this.bytes);
      this.timer = setTimeout(renew, renewalMs);
      onRenewal?.();
    };
    this.timer = setTimeout(renew, renewalMs);
  }

  /**
   * Declares that the same request or object keeps and releases this share. `release` can then cancel the timer of the
   * renewals, for which an object would otherwise be billed.
   */
  withinObject(): this {
    this.isOfObject = true;
    return this;
  }

  /** Holds and keeps this amount, or nothing while it is within what is free. */
  holdBeyond(freeBytes: number, bytes: number): void {
    if (bytes <= freeBytes) return this.release();
    if (this.bytes === 0) this.keep();
    this.hold(bytes);
  }

  /** Whether this share may have this size now. One that has its use to itself may exceed its part, so the largest request works. */
  fits(bytes: number): boolean {
    if (bytes <= this.bytes) return true;
    if (this.budget.isCrowdedOut(this.use, bytes)) return false;
    const allowed = this.budget.allowedBytes(this.use);
    const others = this.pool.bytes - this.countedBytes;
    // Shares that wait to grow can't release anything before one of them has finished.
    const blocked = this.pool.waiting.reduce((sum, share) => sum + (share === this ? 0 : share.countedBytes), 0);
    return others + bytes <= allowed || others === blocked;
  }

  /**
   * Waits until this share may have this size, behind older ones that wait. Returns false if that takes too long, or if its pool
   * allows no wait. It polls, because the request that would wake it may be ended first, and may not run code in another request.
   */
  async take(bytes: number, waitMs: number, sleep: (durationMs: number) => Promise<void> = pause): Promise<boolean> {
    const isNext = (): boolean => (this.pool.waiting[0]?.number ?? this.number) >= this.number;
    const deadline = new Deadline(this.pool.admitsWaiting ? waitMs : 0);
    try {
      while (bytes > this.bytes && !(isNext() && this.fits(bytes))) {
        // Watches can stay for hours, and smaller shares would wait behind this one.
        if (deadline.remainingMs <= 0 || this.budget.isCrowdedOut(this.use, bytes)) return false;
        await sleep(Math.min((this.queue() + 1) * pollMs, maxPollMs, deadline.timeoutMs));
      }
      this.hold(bytes);
      return true;
    } finally {
      this.stopWaiting();
    }
  }

  /**
   * Like `take`, but returns at once. It is for empty shares of about equal size, whose owners ask only now and then.
   * It leaves enough memory for the older shares that wait.
   *
   * @param withinMs a refused share keeps its queue position for this long
   */
  tryTake(bytes: number, withinMs: number): boolean {
    const ahead = this.queue();
    const leftBytes = this.budget.allowedBytes(this.use) - this.pool.bytes;
    const isTaken = ahead === 0 ? this.fits(bytes) : (ahead + 1) * bytes <= leftBytes;
    if (isTaken) this.stopWaiting();
    this.hold(isTaken ? bytes : 0, withinMs);
    return isTaken;
  }

  release(): void {
    if (this.isOfObject && this.timer !== undefined) clearTimeout(this.timer);
    this.drop();
  }

  /** For `MemoryBudget` only. The timer may be that of another instance. */
  drop(): void {
    this.timer = undefined;
    this.keeper = null;
    this.bytes = 0;
    this.count(0);
  }

  /** Whether other work waits for memory of this use. */
  get isWanted(): boolean {
    return this.pool.waiting.some((share) => share !== this);
  }

  /** Whether no other share of this use has had memory for longer. */
  get isOldest(): boolean {
    return this.pool.holders.values().next().value === this;
  }

  /** An equal part while its use is full, and otherwise infinite. */
  get rationBytes(): number {
    const { budget, use, pool } = this;
    return budget.load(use) < 1 ? Infinity : budget.allowedBytes(use) / pool.holders.size;
  }

  /** What a cache may hold: an equal part, and no more than the others have left. */
  get allowanceBytes(): number {
    const others = this.budget.usedBytes(this.use) - this.countedBytes;
    const maxBytes = this.budget.allowedBytes(this.use);
    const holders = this.pool.holders.size + (this.countedBytes === 0 ? 1 : 0);
    return Math.max(0, Math.min(maxBytes / holders, maxBytes - others));
  }

  /** For `MemoryBudget` only. */
  lapseBy(nowMs: number): void {
    if (nowMs < this.untilMs) return;
    // After a long computation or a jump of the clock, all shares are overdue at once, and so are the timers that renew
    // them.
    if (this.keeper !== null && nowMs - (this.overdueAtMs ??= nowMs) < renewalMs) return;
    this.stopWaiting();
    this.count(0);
    this.onLapse?.();
  }

  /** Keeps this share among those that wait. Returns how many are before it. */
  private queue(): number {
    const { pool } = this;
    this.hold(this.bytes, this.bytes === 0 ? waitingLeaseMs : leaseMs);
    this.budget.sweep();
    if (!this.isWaiting) pool.waiting = [...pool.waiting, this].sort((one, other) => one.number - other.number);
    this.isWaiting = true;
    return pool.waiting.indexOf(this);
  }

  private stopWaiting(): void {
    if (this.isWaiting) this.pool.waiting = this.pool.waiting.filter((share) => share !== this);
    this.isWaiting = false;
  }

  private count(bytes: number): void {
    const { pool, countedBytes } = this;
    this.countedBytes = bytes;
    this.budget.add(pool, bytes - countedBytes);
    if (bytes === 0) pool.holders.delete(this);
    else pool.holders.add(this);
  }
}

/** The memory that a piece of work needs. */
export interface MemoryDemand<Result> {
  readonly bytes: number;
  readonly waitMs?: number;
  /** Runs in place of the work if the memory does not become free in time. */
  readonly refused: (share: Share) => Result | Promise<Result>;
  /** See `MemoryBudget.dropAll`. */
  readonly owner?: string;
  readonly sleep?: (durationMs: number) => Promise<void>;
  readonly onRenewal?: (share: Share) => void;
}

/** Takes a share, renews it while `work` runs, and releases it. The work may resize the share. */
export async function withShare<Result>(
  use: MemoryUse,
  { bytes, waitMs = 0, refused, owner, sleep, onRenewal }: MemoryDemand<NoInfer<Result>>,
  work: (share: Share) => Promise<Result>,
): Promise<Result> {
  const share = isolate.memory().share(use, owner).withinObject();
  try {
    const isTaken = await share.take(bytes, waitMs, sleep);
    share.keep(() => onRenewal?.(share));
    return await (isTaken ? work : refused)(share);
  } finally {
    share.release();
  }
}

export interface Cache {
  /** About how much memory it takes. */
  readonly cachedBytes: number;
  /** Shrinks it to about this size, as far as it can. */
  trimCache(maxBytes: number): void;
}

/** A node may hold this much, however many others there are. */
const minCacheBytes = 64 * 1024;
/** An object without events leaves memory after 10 s, and nothing reports that. */
const cacheLeaseMs = 15_000;
/** How often a node whose caches have not grown looks whether others need its part. */
const cacheCheckMs = 1000;

/** Keeps the caches of a node within its part. Each node shrinks only its own, because no object may use the storage of another. */
export class CacheLimit {
  private readonly share: Share;
  private checked = { bytes: 0, atMs: Number.NEGATIVE_INFINITY };

  /** @param onLapse drops what needs no storage for that, because a timer or a stream of its class can keep the object in memory */
  constructor(object: string, onLapse: () => void) {
    this.share = isolate.memory().share("caches", object);
    this.share.onLapse = onLapse;
  }

  /** Call it between turns. @param caches the most valuable first */
  enforce(caches: readonly Cache[], nowMs: number): void {
    let bytes = sizeOf(caches);
    if (bytes < this.checked.bytes + minCacheBytes / 2 && nowMs - this.checked.atMs < cacheCheckMs) return;
    const maxBytes = bytes <= minCacheBytes ? minCacheBytes : Math.max(minCacheBytes, this.share.allowanceBytes);
    if (bytes > maxBytes) {
      // Well below the limit, so that this is rarely needed.
      let leftBytes = 0.75 * maxBytes;
      for (const cache of caches) {
        if (cache.cachedBytes > leftBytes) cache.trimCache(leftBytes / 2);
        leftBytes = Math.max(0, leftBytes - cache.cachedBytes);
      }
      bytes = sizeOf(caches);
    }
    this.checked = { bytes, atMs: nowMs };
    this.share.hold(bytes > minCacheBytes ? bytes : 0, cacheLeaseMs);
  }

  release(): void {
    this.share.release();
  }
}

function sizeOf(caches: readonly Cache[]): number {
  return caches.reduce((sum, { cachedBytes }) => sum + cachedBytes, 0);
}

const budget = new MemoryBudget();

/** A simulator, which has many isolates in one process, replaces this function. */
export const isolate = { memory: (): MemoryBudget => budget };
