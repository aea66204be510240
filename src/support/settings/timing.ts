/**
 * The timing of a group: a built-in profile, or a table of `RAFT_TIMINGS`.
 *
 * Nodes on several continents need much longer heartbeats and timeouts than nodes on one laptop. `RAFT_PROFILE` selects
 * one set of them, and `readTiming` validates it for the Worker and the nodes.
 */

import { isObject } from "../json/json.ts";
import { settingError, type Warn, warnOfUnknown } from "./setting-error.ts";

export interface TimingVariables {
  /** The name of the active timing: `world`, `laptop` or a key of `RAFT_TIMINGS`. Missing: `world`. */
  readonly RAFT_PROFILE?: unknown;
  /** Further timings by name. One with the name of a built-in profile replaces it. */
  readonly RAFT_TIMINGS?: unknown;
}

/** The timing of a group, in milliseconds. */
export interface Timing {
  /** How often an idle leader sends heartbeats. */
  readonly heartbeatMs: number;
  /** Election timeouts are drawn evenly from this range (Raft paper, section 5.2). */
  readonly electionMinMs: number;
  readonly electionMaxMs: number;
  /**
   * The group adapts its election timeouts to measured round trips, and the shortest one grows up to this. Missing: it
   * does not adapt.
   */
  readonly electionLimitMs?: number;
  /** After this long without a request, the group becomes quiescent: no timers and no heartbeats. Missing: never. */
  readonly idleAfterMs?: number;
  /**
   * Whether the leader keeps its term while its group is quiescent. Default: false. With this option, the group becomes
   * quiescent sooner, and a write to an idle group needs no election, but one more commit. If the leader has failed and
   * no request notices it, a timer fires up to 30 s late.
   */
  readonly keepLeader?: boolean;
  /** With `keepLeader`, a group becomes quiescent early even if a lease ends soon. An outage can then end that lease. */
  readonly idleWithLeases?: boolean;
  /**
   * The Worker reads single keys at the nearest majority, without the leader. Missing: it asks the leader. Such a read
   * calls each voter and leaves the group idle. Its success does not show that there is a leader.
   */
  readonly quorumReads?: boolean;
  /**
   * Whether the Worker also retries a single write that has no idempotency key. Without this option, a lost call of
   * such a write is an ambiguous error. A write of 64 KiB or more is retried at the same leader only after 10 s, so it
   * needs a longer timeout.
   */
  readonly repeatWrites?: boolean;
  /**
   * Leaders answer reads by a lease, which trusts the clocks (thesis, section 6.4.1). Missing: never. Any deploy may
   * turn it on or off. Followers keep their promises across a restart, which can delay an election by `electionMinMs`.
   */
  readonly leaseReads?: boolean;
  /** How far clocks may drift apart within `electionMinMs`. Missing: a tenth of it. */
  readonly maxClockDriftMs?: number;
}

/**
 * The options that both built-in profiles share. Lease reads are off, because the clocks of Cloudflare's network lag by
 * seconds.
 */
export const deployedProtocol = { keepLeader: true, quorumReads: true, repeatWrites: true } as const;

export const profiles = {
  /**
   * Nodes on several continents. A round trip takes up to 300 ms and an alarm may be late by some hundred, so a shorter timeout
   * would depose healthy leaders. Heartbeats below 250 ms would cost more than the objects.
   */
  world: {
    ...deployedProtocol,
    heartbeatMs: 500,
    electionMinMs: 2500,
    electionMaxMs: 5000,
    electionLimitMs: 10_000,
    idleAfterMs: 30_000,
  },
  /** One machine. An active group makes 40 calls a second, so it goes idle soon. */
  laptop: {
    ...deployedProtocol,
    heartbeatMs: 50,
    electionMinMs: 150,
    electionMaxMs: 300,
    electionLimitMs: 1000,
    idleAfterMs: 2000,
  },
} as const satisfies Record<string, Timing>;

export const defaultProfile = "world";

/** The upper limit of election timeouts, in milliseconds. */
export const maxElectionMs = 600_000;

/**
 * Whether the active timing turns on this option of the Worker's routing. It does not validate the timing, because
 * `readTiming` does.
 */
export function routesWith(env: TimingVariables, name: "quorumReads" | "repeatWrites"): boolean {
  const table = activeTable(env);
  return isObject(table) && (table[name] ?? builtIn(table["extends"])?.[name]) === true;
}

function activeTable({ RAFT_PROFILE: name = defaultProfile, RAFT_TIMINGS: tables }: TimingVariables): unknown {
  return isObject(tables) && typeof name === "string" && Object.hasOwn(tables, name) ? tables[name] : builtIn(name);
}

function builtIn(name: unknown): Timing | undefined {
  return name === "world" || name === "laptop" ? profiles[name] : undefined;
}

const timingFields = {
  quorumReads: "flag",
  repeatWrites: "flag",
  heartbeatMs: "duration",
  electionMinMs: "duration",
  electionMaxMs: "duration",
  electionLimitMs: "duration",
  idleAfterMs: "duration",
  keepLeader: "flag",
  idleWithLeases: "flag",
  leaseReads: "flag",
  maxClockDriftMs: "duration",
} satisfies Record<keyof Timing, "flag" | "duration">;

/** The active timing. Throws an `Error` that says what is invalid. */
export function readTiming(env: TimingVariables, warn?: Warn): Timing {
  const { RAFT_PROFILE: profile = defaultProfile, RAFT_TIMINGS: tables = {} } = env;
  if (!isObject(tables)) throw settingError("RAFT_TIMINGS must be a table of profiles by name");
  const table = activeTable(env);
  const ownNames = Object.keys(tables).filter((name) => builtIn(name) === undefined);
  const advice = `Use ${[...Object.keys(profiles), ...ownNames].join(", ")}`;
  if (table === undefined) throw settingError(`RAFT_PROFILE = ${JSON.stringify(profile)} is unknown. ${advice}`);
  if (table === builtIn(profile)) {
    const field = ownNames.find((name) => !isObject(tables[name]));
    if (field !== undefined) throw settingError(`RAFT_TIMINGS.${field} must be a table, or a field of a named profile`);
    if (env.RAFT_PROFILE === undefined && ownNames.length > 0) {
      throw settingError(`RAFT_PROFILE is missing, so RAFT_TIMINGS.${ownNames[0]} has no effect. ${advice}`);
    }
  }
  return readTable(table, `RAFT_TIMINGS.${String(profile)}`, warn);
}

function readTable(table: unknown, path: string, warn: Warn | undefined): Timing {
  if (!isObject(table)) throw settingError(`${path} must be a table`);
  warnOfUnknown(table, ["extends", ...Object.keys(timingFields)], path, warn);
  const base = builtIn(table["extends"]);
  if ("extends" in table && base === undefined) throw settingError(`${path}.extends must be "world" or "laptop"`);
  const timing: Record<string, unknown> = { ...base, ...table };
  for (const [name, kind] of Object.entries(timingFields)) {
    if (kind !== "flag") continue;
    if (typeof (timing[name] ?? false) !== "boolean") throw settingError(`${path}.${name} must be true or false`);
  }
  const { heartbeatMs, electionMinMs, electionMaxMs, electionLimitMs, idleAfterMs } = timing;
  if (typeof heartbeatMs !== "number" || typeof electionMinMs !== "number" || typeof electionMaxMs !== "number") {
    throw settingError(`${path} needs heartbeatMs, electionMinMs and electionMaxMs, in milliseconds`);
  }
  if (!(
    heartbeatMs >= 10 &&
    electionMinMs >= 2 * heartbeatMs &&
    electionMaxMs > electionMinMs &&
    electionMaxMs <= maxElectionMs
  )) {
    throw settingError(`${path} needs 10 <= heartbeatMs, 2 * heartbeatMs <= electionMinMs < electionMaxMs <= 600,000`);
  }
  return {
    heartbeatMs,
    electionMinMs,
    electionMaxMs,
    ...optional(path, "electionLimitMs", electionLimitMs, electionMinMs),
    ...optional(path, "idleAfterMs", idleAfterMs, electionMaxMs),
    ...readKeepLeader(path, timing),
    ...readLease(path, timing, electionMinMs, electionMinMs - heartbeatMs),
  };
}

function readKeepLeader(path: string, timing: Record<string, unknown>): Partial<Timing> {
  const { keepLeader, idleWithLeases, idleAfterMs, leaseReads } = timing;
  if (idleWithLeases === true && keepLeader !== true) throw settingError(`${path}.idleWithLeases needs keepLeader`);
  if (keepLeader !== true) return {};
  if (idleAfterMs !== undefined && leaseReads !== true) {
    return { keepLeader, ...(idleWithLeases === true && { idleWithLeases }) };
  }
  throw settingError(`${path}.keepLeader needs idleAfterMs, and can't be combined with leaseReads`);
}

/** How much later than its time a lease ends, because a clock may have lagged when the lease was renewed. */
export function clockMarginMsOf({ heartbeatMs }: Timing): number {
  return Math.ceil(2 * heartbeatMs);
}

/**
 * Reads the lease settings of a timing. The drift must be less than `below`, so that a lease lasts until the next
 * heartbeat.
 */
function readLease(
  path: string,
  { leaseReads, maxClockDriftMs }: Record<string, unknown>,
  electionMinMs: number,
  below: number,
): Pick<Timing, "leaseReads" | "maxClockDriftMs"> {
  const drift = maxClockDriftMs ?? electionMinMs / 10;
  if (typeof drift !== "number" || !(drift >= 0 && drift < below)) {
    throw settingError(
      `${path}.maxClockDriftMs must be at least 0 and less than ${below} milliseconds (electionMinMs - heartbeatMs)`,
    );
  }
  return leaseReads === true ? { leaseReads, maxClockDriftMs: drift } : {};
}

function optional<Name extends string>(
  path: string,
  name: Name,
  value: unknown,
  least: number,
): { [Key in Name]?: number } {
  if (value === undefined) return {};
  if (typeof value !== "number" || !(value >= least)) {
    throw settingError(`${path}.${name} must be at least ${least} milliseconds`);
  }
  return { [name]: value } as { [Key in Name]?: number };
}
