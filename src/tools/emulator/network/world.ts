/**
 * The state of the emulated network: where objects are, which faults are in force, and what has happened.
 *
 * The counts are of events that a deployment should avoid, such as calls that had to queue.
 */

import { isRegion, type Region } from "./rules.ts";

/** `hanging` loses all messages without an error. `sick` fails some calls and delays the others. */
export const regionFaults = ["hanging", "sick"] as const;
/** The errors with which the platform can refuse all calls to objects. */
export const refusals = ["spendingLimit", "quota", "subrequests", "memory", "overloaded"] as const;

export interface Faults {
  readonly regions: Readonly<Partial<Record<Region, (typeof regionFaults)[number]>>>;
  readonly refusal: (typeof refusals)[number] | null;
}

/** One end of a call. */
export interface Site {
  region: Region;
  /** The real time at which its last write counts as durable. Until then the output gate lets no message leave. */
  durableAtMs: number;
}

function noCounts() {
  return {
    isolates: 0,
    /** Objects that were loaded into memory. */
    object_starts: 0,
    calls: 0,
    /** Calls of objects that had to wait because six others were waiting for their headers. */
    queued_calls: 0,
    max_depth: 0,
    too_deep: 0,
    /** Calls and timers of requests whose time was over. */
    ended_work: 0,
    max_clock_lag_ms: 0,
    /** The longest chain of timers that has kept the clock of an object behind (`ObjectClock`). */
    max_timer_chain: 0,
    /** Alarms that were set for the present or the past of their object's clock. */
    past_alarms: 0,
    r2_refusals: 0,
  };
}

export type Counts = ReturnType<typeof noCounts>;

/** Where a request enters, unless it names a region. */
export const homeRegion: Region = "weur";

/** All objects of a local cluster run in one isolate, so they can share one instance of this class. */
class World {
  faults: Faults = { regions: {}, refusal: null };
  counts = noCounts();
  readonly objects = new Map<string, Site>();
  /** The objects that have started before any call, and have not been called with a hint since. */
  private readonly unconfirmed = new Set<string>();

  /**
   * Returns the site of an object, and creates it at the first call. Only the location hint of that call counts.
   * Without a hint, the object is created in its caller's region, `near`.
   */
  place(object: string, hint: unknown, near: Region): Site {
    const site = this.objects.getOrInsert(object, { region: isRegion(hint) ? hint : near, durableAtMs: 0 });
    if (isRegion(hint) && this.unconfirmed.delete(object)) site.region = hint;
    return site;
  }

  /**
   * Returns the site of an object that is starting. After a restart of the process, an alarm can start an object before
   * any call has placed it. The object then has `assumedRegion` until a call with a location hint names its region.
   */
  siteOfStarted(object: string, assumedRegion: string | undefined): Site {
    const known = this.objects.get(object);
    if (known !== undefined) return known;
    const site = this.place(object, assumedRegion, homeRegion);
    this.unconfirmed.add(object);
    return site;
  }

  /** Whether either end of a route has this fault. */
  suffers(fault: (typeof regionFaults)[number], ...ends: readonly Site[]): boolean {
    return ends.some(({ region }) => this.faults.regions[region] === fault);
  }

  recordMax(name: Extract<keyof Counts, `max_${string}`>, value: number): void {
    this.counts[name] = Math.max(this.counts[name], value);
  }

  resetCounts(): void {
    this.counts = noCounts();
  }
}

export const world = new World();
