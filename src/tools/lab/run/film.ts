/**
 * Spreads the events of a story's step over time, so that a reader can follow each message.
 *
 * Most commands deliver messages without any simulated time. The film keeps the order of the events, and delays each one
 * until its message has had the time to travel. Messages that don't depend on each other travel together.
 */

import type { Message } from "../../../raft/message.ts";
import type { Scene, Trip } from "./scene.ts";

const travelMs = 1000;
const heartbeatTravelMs = 500;
/** The least time between two arrivals, which shows their order. */
const gapMs = 110;
/** Simulated time passes at its own speed, but no longer than this between two events. */
const maxSilenceMs = 1500;
/**
 * The progress at which a lost message disappears. Progress is the fraction of the way from sender to receiver, from 0
 * to 1.
 */
export const lossProgress = 0.6;

/** The movement of one message through the film. Its `trip` is the message as a scene draws it. */
interface Journey {
  readonly trip: Trip;
  readonly startMs: number;
  /** The progress at `startMs`. */
  readonly start: number;
  /** The progress at which the message stands still until its arrival is due. */
  rest: number;
  end: { readonly atMs: number; readonly progress: number } | null;
}

export class Film {
  private readonly frames: { readonly atMs: number; readonly scene: Scene }[] = [];
  private readonly journeys = new Map<Message | Trip, Journey>();
  private last: Scene;
  private nowMs = 0;

  constructor(first: Scene) {
    this.last = first;
    this.frames.push({ atMs: 0, scene: first });
    for (const trip of first.trips) this.begin(trip, trip.progress);
  }

  get durationMs(): number {
    const ends = [...this.journeys.values()].map(
      ({ trip, startMs, start, rest, end }) => end?.atMs ?? startMs + (rest - start) * travelOf(trip),
    );
    return Math.max(this.nowMs, ...ends);
  }

  /** Adds the scene after an event, which may be the arrival or the loss of a message. */
  add(scene: Scene, ended: Message | null): void {
    this.nowMs += Math.min(Math.max(0, scene.nowMs - this.last.nowMs), maxSilenceMs);
    const journey = ended === null ? undefined : this.journeys.get(ended);
    if (ended !== null && journey !== undefined) {
      const progress = scene.losses.includes(ended) ? lossProgress : 1;
      const earliestMs = journey.startMs + (progress - journey.start) * travelOf(journey.trip);
      this.nowMs = Math.max(this.nowMs, (this.frames.at(-1)?.atMs ?? 0) + gapMs, earliestMs);
      journey.end = { atMs: this.nowMs, progress };
      journey.rest = Math.min(journey.rest, journey.trip.progress);
    }
    for (const trip of scene.trips) {
      const pending = this.journeys.get(trip.message ?? trip) ?? this.begin(trip, 0);
      pending.rest = trip.progress;
    }
    for (const [at, { client, node, answer }] of scene.requests.entries()) {
      if (answer !== null && answer !== this.last.requests[at]?.answer) this.carry(node, client, answer);
    }
    this.frames.push({ atMs: this.nowMs, scene });
    this.last = scene;
  }

  /** Lets a request of a client travel before the next event. */
  request(client: string, node: string, label: string): void {
    this.carry(client, node, label);
    this.wait(travelMs);
  }

  wait(ms: number): void {
    this.nowMs += ms;
  }

  at(atMs: number): Scene {
    const position = this.frames.findLastIndex((frame) => frame.atMs <= atMs);
    const frame = this.frames[position] ?? { atMs, scene: this.last };
    const next = this.frames[position + 1];
    const part = next === undefined ? 0 : (atMs - frame.atMs) / (next.atMs - frame.atMs);
    const { nowMs } = frame.scene;
    const trips = [...this.journeys.values()].flatMap(({ trip, startMs, start, rest, end }) => {
      if (atMs < startMs || (end !== null && atMs >= end.atMs)) return [];
      const leaving = Math.min(rest, start + (atMs - startMs) / travelOf(trip));
      const arriving = end === null ? 0 : end.progress - (end.atMs - atMs) / travelOf(trip);
      return [{ ...trip, progress: Math.min(Math.max(leaving, arriving), end?.progress ?? 1) }];
    });
    return { ...frame.scene, nowMs: nowMs + part * ((next?.scene.nowMs ?? nowMs) - nowMs), trips };
  }

  private carry(from: string, to: string, label: string): void {
    this.begin({ message: null, from, to, label, progress: 0 }, 0).end = { atMs: this.nowMs + travelMs, progress: 1 };
  }

  private begin(trip: Trip, start: number): Journey {
    const journey = { trip, startMs: this.nowMs, start, rest: trip.progress, end: null };
    this.journeys.set(trip.message ?? trip, journey);
    return journey;
  }
}

function travelOf({ message }: Trip): number {
  return message?.type === "heartbeat" || message?.type === "heartbeatReply" ? heartbeatTravelMs : travelMs;
}
