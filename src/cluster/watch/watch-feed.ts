/** Distributes the events of one wide watch among many narrow ones in the Worker. */

import type { WatchEvent } from "../../kv/model.ts";
import { isWithin, type KeyRange, type KeyText, latin1FromBytes } from "../../kv/store/key-text.ts";
import { RangeTree } from "../../kv/watch/range-tree.ts";
import { eventHeapBytes, isolate } from "../../support/memory.ts";
import type { Position } from "../routing/node-call.ts";
import type { PatientWatch } from "./patient-watch.ts";
import type { SeenEvent, SeenMessage } from "./watch-cursor.ts";

/** How far a feed reads ahead of its slowest member. Events are views of their messages, so unwanted ones count too. */
export const maxLagBytes = 4 * 1024 * 1024;
/** How much of its latest events a feed keeps, for members that start a moment ago. */
const maxRecentBytes = 1024 * 1024;
/** Each of the two is at least this, however many feeds share the memory. */
const minBytes = 32 * 1024;

export interface FeedMember {
  readonly range: KeyRange;
  readonly noPut: boolean;
  readonly noDelete: boolean;
  /** The first revision that it has not taken. */
  from: number;
  /** What it has not taken. */
  readonly events: WatchEvent[];
  /** The revision of its last event, taken or not. */
  lastRevision: number;
  isProgressDue: boolean;
  wake: () => void;
}

type Ending = { readonly message: SeenMessage | undefined } | { readonly error: unknown };

interface Recent {
  readonly events: readonly (readonly [KeyText, WatchEvent])[];
  readonly bytes: number;
}

/** Members get whole revisions only. One that would have to wait for a large revision is dismissed. */
export class WatchFeed {
  /** All events up to this revision have been distributed. */
  revision: number;
  /** The same, or the next revision if a part of it has been distributed. */
  seenRevision: number;
  private readonly watch: PatientWatch;
  private readonly progressMs: number;
  private readonly members = new Set<FeedMember>();
  private readonly tree = new RangeTree<FeedMember>();
  /** The members that have events, the slowest first, each with `readBytes` before its first event. */
  private readonly waiting = new Map<FeedMember, number>();
  private readonly recent: Recent[] = [];
  private readonly share = isolate.memory().share("backlogs");
  private recentBytes = 0;
  /** The first revision of which `recent` lacks nothing. */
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
    for (const { events } of this.recent) {
      for (const [key, event] of events) if (isWithin(key, member.range)) this.offer(member, event);
    }
    return true;
  }

  leave(member: FeedMember): void {
    if (!this.members.delete(member)) return;
    this.tree.delete(member);
    this.waiting.delete(member);
    member.events.length = 0;
    member.wake();
    this.notify();
  }

  /** Returns the member's next message, undefined after the last, or "left" if it is not a member any more. */
  async next(member: FeedMember): Promise<SeenMessage | undefined | "left"> {
    while (this.has(member)) {
      if (this.isReady(member)) return this.take(member);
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
    const events = fresh.map((event) => [latin1FromBytes(event.item.key), event] as const);
    let bytes = 0;
    for (const [key, event] of events) {
      const { item, previous, id } = event;
      this.tree.match(key, (member) => this.offer(member, event));
      bytes += eventHeapBytes.event + 2 * key.length + item.valueBytes;
      if (previous !== null) bytes += eventHeapBytes.previous + previous.valueBytes;
      this.seenRevision = item.modRevision;
      this.revision = id.includes(".") ? item.modRevision - 1 : item.modRevision;
    }
    this.readBytes += bytes;
    this.recentBytes += bytes;
    this.recent.push({ events, bytes });
    const keptBytes = this.limit(maxRecentBytes);
    while (this.recentBytes > keptBytes) {
      const oldest = this.recent.shift();
      this.recentBytes -= oldest?.bytes ?? 0;
      this.recentFrom = (oldest?.events.at(-1)?.[1].item.modRevision ?? this.seenRevision) + 1;
    }
  }

  private offer(member: FeedMember, event: WatchEvent): void {
    const { modRevision } = event.item;
    if (modRevision < member.from || (event.type === "put" ? member.noPut : member.noDelete)) return;
    if (member.events.push(event) === 1) this.waiting.set(member, this.readBytes);
    member.lastRevision = modRevision;
  }

  private isReady({ events: [first] }: FeedMember): boolean {
    return first !== undefined && first.item.modRevision <= this.revision;
  }

  private take(member: FeedMember): SeenMessage {
    const whole = member.events.findLastIndex(({ item }) => item.modRevision <= this.revision) + 1;
    const events = member.events.splice(0, whole).map((event) => ({ ...event, id: `${event.item.modRevision}` }));
    const revision = events.at(-1)?.item.modRevision ?? 0;
    member.from = revision + 1;
    member.isProgressDue = false;
    this.waiting.delete(member);
    if (member.events.length > 0) this.waiting.set(member, this.readBytes);
    this.notify();
    return { type: "events", revision, events };
  }

  /** Also dismisses the members that wait too long for the end of a revision. */
  private mustWait(): boolean {
    if (this.isOver) return false;
    const [slowestBytes = this.readBytes] = this.waiting.values();
    this.share.hold(Math.max(this.recentBytes, this.readBytes - slowestBytes), 3 * this.progressMs);
    const lagBytes = this.limit(maxLagBytes);
    for (const [member, sinceBytes] of this.waiting) {
      if (this.readBytes - sinceBytes <= lagBytes) return false;
      if (this.isReady(member)) return true;
      member.from = this.seenRevision;
      this.leave(member);
    }
    return false;
  }

  /** The recent events and the untaken ones overlap, so each may have the whole allowance. */
  private limit(maxBytes: number): number {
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
