/** Tracks the position of a watch, so that it can continue at another node without lost or repeated events. */

import type { WatchEvent, WatchMessage } from "../../model/watch-model.ts";

/** The point after the first `events` events of `revision`. Filtered events do not count. */
export interface WatchPoint {
  readonly revision: number;
  readonly events: number;
}

/** An event with the id of the point after it. */
export interface SeenEvent extends WatchEvent {
  readonly id: string;
}

/** A message for the reader of a watch. */
export type SeenMessage =
  | Exclude<WatchMessage, { readonly type: "events" }>
  | { readonly type: "events"; readonly revision: number; readonly events: readonly SeenEvent[] };

const idPattern = /^(\d{1,16})(?:\.(\d{1,9}))?$/;

/** Parses the id of an event. Undefined if it is invalid. */
export function parsePoint(id: string): WatchPoint | undefined {
  const [matched, revision, events] = idPattern.exec(id) ?? [];
  if (matched === undefined || !Number.isSafeInteger(Number(revision) + 1)) return undefined;
  if (events === undefined) return { revision: Number(revision) + 1, events: 0 };
  return { revision: Number(revision), events: Number(events) };
}

/** The revision of the last event before the point. */
export function seenBefore({ revision, events }: WatchPoint): number {
  return events === 0 ? revision - 1 : revision;
}

export function idOf({ revision, events }: WatchPoint): string {
  return events === 0 ? `${revision - 1}` : `${revision}.${events}`;
}

/**
 * The id `7` is the point after all events of revision 7. A reader may stop within a revision, so `7.2` is the point after the
 * second event of revision 7.
 */
export class WatchCursor {
  /** The first revision with unread events. 0 while it is unknown. */
  private revision: number;
  /** How many events of `revision` have been read. */
  private read: number;
  /** How many events of `revision` the current stream has sent. */
  private sent = 0;
  private opened = false;

  constructor({ revision, events }: WatchPoint) {
    this.revision = revision;
    this.read = events;
  }

  /** The point after the last event read. */
  get point(): WatchPoint {
    return { revision: this.revision, events: this.read };
  }

  /** Prepares for a new stream. It must start with all events of the returned revision. */
  restart(): number {
    this.sent = 0;
    return this.revision;
  }

  /** Returns the new part of a message. Undefined if there is none. */
  take(message: WatchMessage): SeenMessage | undefined {
    switch (message.type) {
      case "created":
        if (this.revision === 0) this.moveTo(message.revision + 1);
        if (this.opened) return undefined;
        this.opened = true;
        return message;
      case "events": {
        const { revision, events, fragment } = message;
        const fresh = events.flatMap((event, at) => {
          const next = events[at + 1];
          return this.see(event, next === undefined ? !fragment : next.item.modRevision !== event.item.modRevision);
        });
        return fresh.length === 0 ? undefined : { type: "events", revision, events: fresh };
      }
      case "progress":
        if (message.revision >= this.revision) this.moveTo(message.revision + 1);
        return message;
      case "canceled":
        return message;
    }
  }

  /** Returns the event unless it was read before. */
  private see(event: WatchEvent, isLast: boolean): SeenEvent[] {
    const revision = event.item.modRevision;
    if (revision < this.revision) return [];
    if (revision > this.revision) this.moveTo(revision);
    this.sent += 1;
    const isNew = this.sent > this.read;
    if (isNew) this.read = this.sent;
    if (isLast) this.moveTo(revision + 1);
    return isNew ? [{ ...event, id: idOf(this.point) }] : [];
  }

  private moveTo(revision: number): void {
    this.revision = revision;
    this.read = 0;
    this.sent = 0;
  }
}
