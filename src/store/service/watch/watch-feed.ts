/**
 * Distributes the events of one wide watch among many narrow ones in the Worker.
 *
 * An etcd client can open thousands of watches, and a stream from a node for each would cost too much. So `WatchPool`
 * opens one watch of a whole range that the client may read. That is the feed, and the client's watches within that
 * range are its members.
 *
 * The feed links the events it receives into one list, and each member takes those of its range at its own pace. To
 * bound the memory, the feed stops reading when it is too far ahead of its slowest member. It also keeps its latest
 * events, so that a new member can start slightly in the past.
 */

import type { WatchEvent } from "../../model/watch-model.ts";
import { isWithin, type KeyRange, type KeyText, latin1FromBytes } from "../../model/key-text.ts";
import { RangeTree } from "../../machine/watch/range-tree.ts";
import { isolate } from "../../../support/memory/memory.ts";
import type { Position } from "../../../group/routing/transport/node-call.ts";
import type { PatientWatch } from "./patient-watch.ts";
import { memoryOfEvents } from "./event-memory.ts";
import type { SeenEvent, SeenMessage } from "./watch-cursor.ts";

/**
 * How far a feed reads ahead of its slowest member. The events that no member wants count too, because any event keeps
 * its whole message in memory.
 */
export const maxLagBytes = 4 * 1024 * 1024;
/** How many bytes of its latest events a feed keeps, for new members that start at a slightly earlier revision. */
const maxRecentBytes = 1024 * 1024;
/**
 * When the isolate is short of memory, the two limits above shrink to these. They are small, because an isolate can
 * have thousands of feeds, one for each permission of each client.
 */
const minLagBytes = 32 * 1024;
const minRecentBytes = 2 * 1024;
/** The memory of a member's copy of an event, from when it takes the event until its response is written. */
const copyBytes = 320;

/** All members share one list of events, because one event can concern thousands of them. */
interface Link {
  readonly key: KeyText;
  readonly event: WatchEvent;
  next: Link | null;
}

/** The events that a member has not taken: the first `count` events that it wants, from `first` on. */
interface Backlog {
  readonly first: Link;
  count: number;
  /** The feed's `readBytes` before it read the event `first`. */
  readonly sinceBytes: number;
}

export interface FeedMember {
  readonly range: KeyRange;
  readonly noPut: boolean;
  readonly noDelete: boolean;
  /** The first revision that it has not taken. */
  from: number;
  /** The revision of its last event, taken or not. */
  lastRevision: number;
  isProgressDue: boolean;
  wake: () => void;
}

type Ending = { readonly message: SeenMessage | undefined } | { readonly error: unknown };

interface Recent {
  readonly links: readonly Link[];
  readonly bytes: number;
}

/**
 * Members get whole revisions only. If a revision is larger than the feed may buffer, a member that waits for its end
 * is dismissed, and reads it over a stream of its own.
 */
export class WatchFeed {
  /** All events up to this revision have been distributed. */
  revision: number;
  /** Equal to `revision`, or to the next revision if a part of that has been distributed. */
  seenRevision: number;
  private readonly watch: PatientWatch;
  private readonly progressMs: number;
  private readonly members = new Set<FeedMember>();
  private readonly tree = new RangeTree<FeedMember>();
  /** The members that have events, the slowest first. */
  private readonly waiting = new Map<FeedMember, Backlog>();
  /** The bytes that each member has taken and is still sending to its client. `copiedBytes` is their sum. */
  private readonly copies = new Map<FeedMember, number>();
  private copiedBytes = 0;
  private last: Link | null = null;
  private readonly recent: Recent[] = [];
  private readonly share = isolate.memory().share("backlogs");
  private recentBytes = 0;
  /** The first revision from which on `recent` has all events. */
  private recentFrom: number;
  private readBytes = 0;
  private progressAtMs = Date.now();
  private ending: Ending | null = null;
  private change = Promise.withResolvers<void>();

  /** @param watch starts with the next change */
  constructor(watch: PatientWatch, progressMs: number) {
    this.watch = watch;
    this.progressMs = progressMs;
    this.revision = watch.revision;
    this.seenRevision = watch.revision;
    this.recentFrom = watch.revision + 1;
    this.follow().catch((error: unknown) => this.end({ error }));
  }

  get position(): Position {
    return this.watch.position;
  }

  get isOver(): boolean {
    return this.ending !== null;
  }

  has(member: FeedMember): boolean {
    return this.members.has(member);
  }

  /** Returns false if the feed no longer has the member's first revision. */
  join(member: FeedMember): boolean {
    if (this.isOver || member.from < this.recentFrom) return false;
    this.members.add(member);
    this.tree.add(member);
    if (member.from > this.seenRevision) return true;
    for (const { links } of this.recent) {
      for (const link of links) if (isWithin(link.key, member.range)) this.offer(member, link);
    }
    return true;
  }

  leave(member: FeedMember): void {
    if (!this.members.delete(member)) return;
    this.tree.delete(member);
    this.waiting.delete(member);
    this.countCopy(member, 0);
    member.wake();
    this.notify();
  }

  /**
   * Returns the member's next message, undefined after the last, or "left" if it is not a member any more.
   *
   * @param takeSlot what the member waits for while the copies of the others fill the memory
   */
  async next(member: FeedMember, takeSlot?: () => Promise<void>): Promise<SeenMessage | undefined | "left"> {
    this.countCopy(member, 0);
    while (this.has(member)) {
      if (this.isReady(member)) {
        const bytes = this.copiedBytes + copyBytes * (this.waiting.get(member)?.count ?? 0);
        if (bytes > this.limit(maxLagBytes)) await takeSlot?.();
        return this.has(member) ? this.take(member) : "left";
      }
      if (this.ending !== null) {
        if ("error" in this.ending) throw this.ending.error;
        return this.ending.message;
      }
      if (member.isProgressDue) {
        member.isProgressDue = false;
        member.from = Math.max(member.from, this.revision + 1);
        return { type: "progress", revision: this.revision };
      }
      await new Promise<void>((resolve) => (member.wake = resolve));
    }
    return "left";
  }

  /** Resolves with whether the feed has reached the revision before its end. */
  async reach(revision: number): Promise<boolean> {
    while (this.revision < revision && !this.isOver) await this.change.promise;
    return this.revision >= revision;
  }

  close(): void {
    this.end({ message: undefined });
  }

  private async follow(): Promise<void> {
    while (!this.isOver) {
      await this.readNext();
      while (this.mustWait()) await this.change.promise;
    }
  }

  private async readNext(): Promise<void> {
    const message = await this.watch.next();
    if (message === undefined || message.type === "canceled") return this.end({ message });
    if (message.type === "events") this.distribute(message.events);
    else this.revision = Math.max(this.revision, message.revision);
    this.seenRevision = Math.max(this.seenRevision, this.revision);
    // A busy feed gets no progress from its node, although most of its members are quiet.
    const isDue = message.type === "progress" || Date.now() - this.progressAtMs >= this.progressMs;
    if (isDue) this.progressAtMs = Date.now();
    for (const member of isDue ? this.members : this.waiting.keys()) {
      member.isProgressDue ||= isDue;
      member.wake();
    }
    this.notify();
  }

  private distribute(fresh: readonly SeenEvent[]): void {
    const links: Link[] = [];
    let bytes = memoryOfEvents(fresh);
    for (const event of fresh) {
      const { item, id } = event;
      const key = latin1FromBytes(item.key);
      const link = { key, event, next: null };
      if (this.last !== null) this.last.next = link;
      this.last = link;
      links.push(link);
      this.tree.match(key, (member) => this.offer(member, link));
      bytes += key.length;
      this.seenRevision = item.modRevision;
      this.revision = id.includes(".") ? item.modRevision - 1 : item.modRevision;
    }
    this.readBytes += bytes;
    this.recentBytes += bytes;
    this.recent.push({ links, bytes });
    const keptBytes = this.limit(maxRecentBytes, minRecentBytes);
    while (this.recentBytes > keptBytes) {
      const oldest = this.recent.shift();
      this.recentBytes -= oldest?.bytes ?? 0;
      this.recentFrom = (oldest?.links.at(-1)?.event.item.modRevision ?? this.seenRevision) + 1;
    }
  }

  private offer(member: FeedMember, link: Link): void {
    if (!wants(member, link.event)) return;
    const backlog = this.waiting.get(member);
    if (backlog === undefined) this.waiting.set(member, { first: link, count: 1, sinceBytes: this.readBytes });
    else backlog.count += 1;
    member.lastRevision = link.event.item.modRevision;
  }

  private isReady(member: FeedMember): boolean {
    const backlog = this.waiting.get(member);
    return backlog !== undefined && backlog.first.event.item.modRevision <= this.revision;
  }

  private take(member: FeedMember): SeenMessage {
    const { first = null, count = 0 } = this.waiting.get(member) ?? {};
    const events: SeenEvent[] = [];
    this.waiting.delete(member);
    for (let link = first; link !== null && events.length < count; link = link.next) {
      const { key, event } = link;
      if (!isWithin(key, member.range) || !wants(member, event)) continue;
      if (event.item.modRevision > this.revision) {
        this.waiting.set(member, { first: link, count: count - events.length, sinceBytes: this.readBytes });
        break;
      }
      events.push({ ...event, id: `${event.item.modRevision}` });
    }
    const revision = events.at(-1)?.item.modRevision ?? 0;
    member.from = revision + 1;
    member.isProgressDue = false;
    this.countCopy(member, copyBytes * events.length);
    this.notify();
    return { type: "events", revision, events };
  }

  /** Also dismisses the members that wait too long for the end of a revision. */
  private mustWait(): boolean {
    if (this.isOver) return false;
    this.countMemory();
    const lagBytes = this.limit(maxLagBytes);
    for (const [member, { sinceBytes }] of this.waiting) {
      if (this.readBytes - sinceBytes <= lagBytes) return false;
      if (this.isReady(member)) return true;
      member.from = this.seenRevision;
      this.leave(member);
    }
    return false;
  }

  private countCopy(member: FeedMember, bytes: number): void {
    this.copiedBytes += bytes - (this.copies.get(member) ?? 0);
    if (bytes === 0) this.copies.delete(member);
    else this.copies.set(member, bytes);
    if (!this.isOver) this.countMemory();
  }

  private countMemory(): void {
    const [slowest] = this.waiting.values();
    const listBytes = Math.max(this.recentBytes, this.readBytes - (slowest?.sinceBytes ?? this.readBytes));
    // An event keeps its whole message in memory.
    if (listBytes === 0 && slowest === undefined) this.last = null;
    this.share.hold(listBytes + this.copiedBytes, 3 * this.progressMs);
  }

  /** The recent events and the untaken ones overlap, so each may have the whole allowance. */
  private limit(maxBytes: number, minBytes = minLagBytes): number {
    return Math.max(minBytes, Math.min(maxBytes, this.share.allowanceBytes));
  }

  private end(ending: Ending): void {
    this.share.release();
    this.ending ??= ending;
    this.watch.close();
    for (const member of this.members) member.wake();
    this.notify();
  }

  private notify(): void {
    this.change.resolve();
    this.change = Promise.withResolvers();
  }
}

function wants({ from, noPut, noDelete }: FeedMember, { type, item }: WatchEvent): boolean {
  return item.modRevision >= from && !(type === "put" ? noPut : noDelete);
}
