/** Virtual time that knows the chain of events behind each event. */

import { type Actor, Timeline } from "../system/timeline.ts";

/** A message between two places. */
export interface Trip {
  readonly text: string;
  /** How long it has waited for a commit of its sender. */
  readonly gateMs: number;
}

interface Link {
  readonly cause: Link | null;
  /** Null for a timer or an alarm. */
  readonly trip: Trip | null;
  readonly fromMs: number;
  readonly toMs: number;
}

/** The events that have led to an answer, one after another. */
export interface Chain {
  readonly ms: number;
  readonly trips: number;
  readonly gateMs: number;
  /** A line for each trip and wait. */
  readonly lines: readonly string[];
}

export class TracedTimeline extends Timeline {
  /** Describes the next event that is scheduled. */
  nextTrip: Trip | null = null;
  /** Long runs forget the causes, which would all stay in memory. */
  isTracing = true;
  beforeEvent = (): void => {};
  private link: Link | null = null;

  override at(atMs: number, actor: Actor, run: () => void, isNeeded?: () => boolean): void {
    const trip = this.nextTrip;
    this.nextTrip = null;
    super.at(atMs, actor, this.linked(trip, run), isNeeded);
  }

  override startTimer(delayMs: number, work: () => void, everyMs: number | null = null): number {
    return super.startTimer(delayMs, this.linked(null, work), everyMs);
  }

  chainSince(sinceMs: number): Chain {
    const links: Link[] = [];
    for (let { link } = this; link !== null && link.toMs > sinceMs; link = link.cause) links.unshift(link);
    const taken = links.filter(({ fromMs, toMs }) => toMs > fromMs);
    const trips = taken.flatMap(({ trip }) => trip ?? []);
    const lines = taken.map(({ trip, toMs }) => {
      const gate = trip !== null && trip.gateMs > 0 ? `, after ${trip.gateMs.toFixed(0)} ms of a commit` : "";
      return `${(toMs - sinceMs).toFixed(0).padStart(6)} ms  ${trip?.text ?? "timer"}${gate}`;
    });
    const gateMs = trips.reduce((sum, trip) => sum + trip.gateMs, 0);
    return { ms: this.nowMs - sinceMs, trips: trips.length, gateMs, lines };
  }

  private linked(trip: Trip | null, run: () => void): () => void {
    const [cause, fromMs] = [this.link, this.nowMs];
    return () => {
      this.beforeEvent();
      this.link = this.isTracing ? { cause, trip, fromMs, toMs: this.nowMs } : null;
      this.nextTrip = null;
      run();
    };
  }
}
