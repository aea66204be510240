/**
 * The figures and error texts of Cloudflare's network that local workerd leaves out.
 *
 * This module has no state and uses no runtime, so that a local cluster in real time (`npm start -- --network`) and the
 * tests that simulate time use the same rules. Randomness is passed in. This project has not run on the network itself,
 * so each rule names its basis.
 */

import { regionLocations } from "../../../support/platform/distances.ts";

export interface Rule<Value> {
  readonly value: Value;
  /**
   * - `documented`: in Cloudflare's docs or workerd's source, December 2026
   * - `measured`: seen on the network by others; times are those of github.com/Agentifiers/graftyard, October and November 2026
   * - `assumed`: a choice of this project
   */
  readonly basis: "documented" | "measured" | "assumed";
}

/** Returns a number from 0 up to, but not including, 1. */
export type Draw = () => number;

const documented = <const Value>(value: Value): Rule<Value> => ({ value, basis: "documented" });
const measured = <const Value>(value: Value): Rule<Value> => ({ value, basis: "measured" });
const assumed = <const Value>(value: Value): Rule<Value> => ({ value, basis: "assumed" });

export const limits = {
  /**
   * How many calls may wait for their response headers at once. Further calls are queued. Calls to Durable Objects
   * count towards this limit too (measured).
   */
  callsAtOnce: documented(6),
  /**
   * The longest chain of requests in which each has caused the next. A call that an object makes continues the chain of
   * the object's newest unfinished request.
   */
  depth: documented(16),
  /** An alarm begins a new chain. */
  depthOfAlarm: assumed(1),
  /** The calls and timers of a Worker's request end this long after its response. Its promises then never settle. */
  workAfterResponseMs: documented(30_000),
  /** An object without requests and timers leaves memory after this time. */
  evictionMs: documented(10_000),
  isolateBytes: documented(128 * 1024 * 1024),
  /** The least time between two writes of one key of R2. */
  r2WriteIntervalMs: documented(1000),
  /**
   * A list of R2 may return fewer keys than requested (documented). The emulated pages are this small so that callers
   * have to follow the cursor.
   */
  r2PageKeys: assumed(20),
};

export const isolates = {
  /** How many isolates of the Worker serve a region at once. */
  perRegion: assumed(4),
  /** An isolate gets no new requests after this time. */
  lifetimeMs: assumed(20_000),
};

/**
 * The clock of an object never passes its earliest pending timer, and a new timer counts from that clock (documented in
 * workerd's `IoContext::now`). It also lags behind real time while the object is busy, and then jumps.
 */
export const clock = {
  idleLagMs: measured(5),
  /** The lag of an object that uses 40% of a core. */
  busyLagMs: measured({ median: 400, p99: 3000 }),
  /** The lag is this many times the length of the object's recent turns: 250 to 400 ms at 150 ms, 0.7 to 1.7 s at 400 ms. */
  lagPerTurn: measured({ least: 1.7, most: 4.2 }),
};

/** The time until a write is confirmed. All later messages of the object wait at its output gate meanwhile. */
export const commits = {
  idleMs: measured(21),
  busyMs: measured({ median: 52, p99: 192 }),
  /** Seen once: an object stalled with all its responses. */
  stallMs: measured(7400),
  stallShare: assumed(1 / 100_000),
};

/** Longitude and latitude of a data center in each region. */
export const places = assumed(regionLocations);

export type Region = keyof typeof places.value;

export const regions = Object.keys(places.value) as readonly Region[];

export function isRegion(text: unknown): text is Region {
  return typeof text === "string" && Object.hasOwn(places.value, text);
}

export const distances = {
  /** Between objects, by the names of both regions in alphabetical order. */
  roundTripsMs: measured<Readonly<Record<string, number>>>({ "enam weur": 110, "apac enam": 258 }),
  /**
   * Any other round trip is computed from the distance, by the straight line through the two measurements in
   * `roundTripsMs`.
   */
  line: assumed({ baseMs: 4, msPerKm: 0.0175 }),
  /** Most round trips take up to this many times the shortest: 110 to 135 ms. */
  spread: measured(1.23),
  /** The 99th percentile, as a multiple of the shortest: 283 to 473 ms for 110 ms under load, and 1.5 to 1.8 s for 258 ms. */
  tail: measured({ near: 3.5, far: 6.4 }),
  /** From this round trip on, the far tail applies. */
  farMs: assumed(200),
  /** The time of a call by its bytes, between enam and weur. Other routes are assumed to scale with their round trip. */
  msByBytes: measured([
    [0, 96],
    [50_000, 118],
    [500_000, 390],
    [1_500_000, 533],
  ]),
};

/** A region that fails does so in part: with errors and delays, for hours (Cloudflare's incident reports, 2026). */
export const sickness = {
  failedShare: assumed(0.3),
  /** Each way takes up to this much longer. */
  addedMs: assumed(600),
};

/** An error as the platform throws it: a plain `Error` with this message and these properties. */
export interface PlatformError {
  readonly message: string;
  readonly retryable?: true;
  readonly overloaded?: true;
  readonly durableObjectReset?: true;
}

/** The measured texts are from reports of deployed Workers. */
export const errors = {
  spendingLimit: documented({ message: "Exceeded the account's spending cap for Durable Objects." }),
  quota: measured({ message: "Exceeded allowed volume of requests in Durable Objects free tier." }),
  depth: measured({
    message:
      "Subrequest depth limit exceeded. This request recursed through Workers too many times. This can happen e.g. if you have a Worker or Durable Object that calls other Workers or objects recursively.",
  }),
  subrequests: measured({ message: "Too many API requests by single Worker invocation." }),
  /** Unlike other errors with `overloaded`, it also ends calls that the object has received. */
  memory: measured({
    message: "Durable Object's isolate exceeded its memory limit and was reset.",
    overloaded: true,
    durableObjectReset: true,
  }),
  overloaded: documented({ message: "Durable Object is overloaded. Too many requests queued.", overloaded: true }),
  connectionLost: documented({ message: "Network connection lost.", retryable: true }),
  r2Rate: measured({ message: "put: Reduce your concurrent request rate for the same object. (10058)" }),
} satisfies Record<string, Rule<PlatformError>>;

export function platformError(name: keyof typeof errors): Error {
  const { message, ...properties }: PlatformError = errors[name].value;
  return Object.assign(new Error(message), properties);
}

/** The shortest round trip of an empty call. */
export function roundTripMs(one: Region, other: Region): number {
  const { baseMs, msPerKm } = distances.line.value;
  const known = distances.roundTripsMs.value[[one, other].toSorted().join(" ")];
  return known ?? Math.round(baseMs + msPerKm * distanceKm(one, other));
}

/** How much longer a message takes for its size, on a route with this round trip. */
export function transferMs(bytes: number, routeMs: number): number {
  const [empty, small, medium, large] = distances.msByBytes.value;
  const [[fromBytes, fromMs], [toBytes, toMs]] =
    bytes <= small[0] ? [empty, small] : bytes <= medium[0] ? [small, medium] : [medium, large];
  const callMs = fromMs + ((bytes - fromBytes) * (toMs - fromMs)) / (toBytes - fromBytes);
  return (callMs / empty[1] - 1) * routeMs;
}

/** The time of one message. One message in 200 is late, and so one round trip in 100. */
export function drawOneWayMs(from: Region, to: Region, bytes: number, draw: Draw): number {
  const routeMs = roundTripMs(from, to);
  const { near, far } = distances.tail.value;
  const lateMs = draw() < 1 / 200 ? routeMs * ((routeMs < distances.farMs.value ? near : far) - 1) : 0;
  return (routeMs / 2) * (1 + draw() * (distances.spread.value - 1)) + transferMs(bytes, routeMs) + lateMs;
}

/** @param isBusy whether an earlier commit of the object is still in progress */
export function drawCommitMs(isBusy: boolean, draw: Draw): number {
  if (draw() < commits.stallShare.value) return commits.stallMs.value;
  return isBusy ? drawSkewed(commits.busyMs.value, draw) : commits.idleMs.value;
}

/** Draws from the log-logistic distribution with these percentiles, cut at twice the 99th. The shape is assumed. */
export function drawSkewed({ median, p99 }: { readonly median: number; readonly p99: number }, draw: Draw): number {
  const share = draw();
  return Math.min(2 * p99, median * (share / (1 - share)) ** (Math.log(p99 / median) / Math.log(99)));
}

const earthRadiusKm = 6371;

function distanceKm(one: Region, other: Region): number {
  const radians = (degrees: number): number => (degrees * Math.PI) / 180;
  const [[longitude, latitude], [otherLongitude, otherLatitude]] = [places.value[one], places.value[other]];
  const across = Math.sin(radians(otherLatitude - latitude) / 2) ** 2;
  const along = Math.sin(radians(otherLongitude - longitude) / 2) ** 2;
  const share = across + Math.cos(radians(latitude)) * Math.cos(radians(otherLatitude)) * along;
  return 2 * earthRadiusKm * Math.asin(Math.sqrt(share));
}
