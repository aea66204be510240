/**
 * Chooses the source of a read with a maximum age: the isolate's cache, a majority, or the nearest node.
 *
 * The obvious source is the nearest node. But a node knows the age of its state only from the leader, and asking wakes
 * an idle group. That costs as much as 25 quorum reads, which ask a majority directly and need not wake the group. So a
 * node is the better source only if misses of the cache are frequent, and many reads share one contact with the leader.
 *
 * A majority's answer is current, and can be cached for the whole age. A node's answer may already be old, so the node
 * gets half of the age, and the cache the other half.
 */

import { encodeBase64Url } from "../../support/bytes/base64.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import { mayRememberData } from "../../support/platform/known-data.ts";
import { Deadline } from "../../support/time/time.ts";
import { countdown, type Target, within } from "../base/target.ts";
import type { NodeClient } from "../routing/node-client.ts";
import { QuorumRead } from "../routing/quorum-read.ts";
import { firstDiscoveryMs } from "../routing/retry-policy.ts";
import type { NodeAnswer } from "../routing/transport/node-call.ts";
import { Waiters } from "../routing/waiters.ts";
import { type CachedRead, copyOf, ReadCache } from "./read-cache.ts";
import { askNearest } from "./reads.ts";

/** @inline */
export interface RecentQuery {
  readonly query: Uint8Array;
  readonly maxStalenessMs: number;
  readonly minIndex?: number;
  /** The generation that `minIndex` belongs to. */
  readonly minGeneration?: number | undefined;
  /** Whether the result follows from the log alone. */
  readonly isCacheable: boolean;
  /** Whether the query is cheap enough for a quorum read, in which each voter runs it. */
  readonly isShort: boolean;
}

/**
 * Misses are frequent, and worth keeping the group awake, if there are this many within the time after which a group
 * goes idle.
 */
const frequent = { misses: 8, withinMs: 3000 };
/** A hit after this share of the maximum age renews its entry in the background. */
const renewalShare = 0.75;
const maxSlotWaitMs = 500;
const maxGroups = 1000;

/** The reads of one group that the cache could not serve. */
class Misses {
  readonly waiters = new Waiters();
  private timesMs: readonly number[] = [];
  private slot: { readonly name: string; readonly untilMs: number } | undefined;

  get areFrequent(): boolean {
    return Date.now() - (this.timesMs.at(-frequent.misses) ?? -Infinity) < frequent.withinMs;
  }

  /**
   * The cache key of the quorum read that is in progress, if there is one. The platform may end that read's request
   * without any cleanup, so the read counts as running only for a limited time.
   */
  get running(): string | undefined {
    return this.slot !== undefined && Date.now() < this.slot.untilMs ? this.slot.name : undefined;
  }

  count(): void {
    this.timesMs = [...this.timesMs, Date.now()].slice(-frequent.misses);
  }

  async oneAtATime<Result>(name: string, work: () => Promise<Result>): Promise<Result> {
    const own = (this.slot = { name, untilMs: Date.now() + firstDiscoveryMs });
    try {
      return await work();
    } finally {
      if (this.slot === own) this.slot = undefined;
      this.waiters.wake();
    }
  }
}

export class RecentReads {
  private readonly nodes: NodeClient;
  private readonly cache = new ReadCache();
  private readonly misses = new BoundedMap<string, Misses>(maxGroups);

  constructor(nodes: NodeClient) {
    this.nodes = nodes;
  }

  /** All callers share the cache, so check the caller's rights first. */
  async read(target: Target, read: RecentQuery): Promise<NodeAnswer> {
    // Only nodes count the requests of a caller with a limited rate.
    if (!read.isCacheable || target.rate !== undefined || !mayRememberData()) {
      return await this.askNode(target, read, read.maxStalenessMs);
    }
    const name = this.nameOf(target, read);
    const cached = this.find(target, name, read);
    if (cached === undefined) return await this.miss(target, name, read);
    this.renewIfDue(target, name, read, cached);
    return copyOf(cached.answer);
  }

  /**
   * The key of a read in the cache. It includes the number of times that the isolate has seen the group deleted, so the
   * entries of a deleted group are no longer found. It also includes the first epoch that the caller may read
   * (`Access.epochs`), so a token for a new group of that name never gets those entries.
   */
  private nameOf(target: Target, { query }: RecentQuery): string {
    const { group, access } = target;
    return [group, this.nodes.view(target).deletions, access?.epochs?.get(group), encodeBase64Url(query)].join(" ");
  }

  private find({ group }: Target, name: string, read: RecentQuery): CachedRead | undefined {
    const cached = this.cache.get(name);
    if (cached === undefined) return undefined;
    const ageMs = Date.now() - cached.freshAtMs;
    const latest = this.nodes.lastPosition(group);
    const isReplaced = cached.answer.position.generation < (latest?.generation ?? 0);
    // If the clock has gone back, the age is unknown.
    const isRecent = ageMs >= 0 && ageMs < read.maxStalenessMs;
    return isRecent && !isReplaced && reachesBookmark(cached.answer, read) ? cached : undefined;
  }

  /**
   * Serves a read that the cache does not have. An isolate makes one quorum read of a group at a time, so while misses
   * are rare, a read waits briefly for the running one. If that has read the same keys, its result is then in the
   * cache.
   */
  private async miss(target: Target, name: string, read: RecentQuery): Promise<NodeAnswer> {
    const misses = this.missesOf(target);
    const left = countdown(target);
    const patience = new Deadline(Math.min(maxSlotWaitMs, target.timeoutMs / 4, read.maxStalenessMs));
    if (misses.running !== name) misses.count();
    const isRare = (): boolean => read.isShort && !misses.areFrequent;
    while (isRare() && misses.running !== undefined && patience.remainingMs > 0) {
      await misses.waiters.wait(target, patience.remainingMs);
      const cached = this.find(target, name, read);
      if (cached !== undefined) return copyOf(cached.answer);
    }
    return await this.load(left(), name, read, isRare() && misses.running === undefined);
  }

  /** If the renewal fails, the entry expires, and the next read reports the error. */
  private renewIfDue(target: Target, name: string, read: RecentQuery, cached: CachedRead): void {
    const isDue = Date.now() - cached.freshAtMs > renewalShare * read.maxStalenessMs && cached.isRenewing !== true;
    if (!isDue || target.keepAlive === undefined || this.missesOf(target).running !== undefined) return;
    cached.isRenewing = true;
    const detached = { ...target, memory: undefined, writes: undefined };
    target.keepAlive(this.load(detached, name, read, read.isShort).catch(() => undefined));
  }

  private async load(target: Target, name: string, read: RecentQuery, asksMajority: boolean): Promise<NodeAnswer> {
    const left = countdown(target);
    if (asksMajority) {
      const sentAtMs = Date.now();
      const ask = () => new QuorumRead(this.nodes, within(target, Math.ceil(target.timeoutMs / 2))).run(read.query);
      const answer = await this.missesOf(target).oneAtATime(name, ask);
      if (answer !== undefined && reachesBookmark(answer, read)) {
        this.cache.set(name, answer, sentAtMs);
        return answer;
      }
    }
    const ageAtNodeMs = Math.floor(read.maxStalenessMs / 2);
    const freshAtMs = Date.now() - ageAtNodeMs;
    const answer = await this.askNode(left(), read, ageAtNodeMs);
    this.cache.set(name, answer, freshAtMs);
    return answer;
  }

  private askNode(target: Target, { query, minIndex }: RecentQuery, maxStalenessMs: number): Promise<NodeAnswer> {
    return askNearest(this.nodes, target, query, { maxStalenessMs, ...(minIndex !== undefined && { minIndex }) });
  }

  private missesOf({ group }: Target): Misses {
    return this.misses.ensure(group, () => new Misses());
  }
}

function reachesBookmark({ position }: NodeAnswer, { minIndex = 0, minGeneration = 0 }: RecentQuery): boolean {
  return position.generation >= minGeneration && Number(position.index) >= minIndex;
}
