/** A program that uses the shipped client over an unreliable connection, and records each of its calls. */

import { connect, type Fetch, type RaftClient, RaftError } from "../../../src/client/index.ts";
import type { Random } from "../../simulation/core/random.ts";
import { demand } from "../../simulation/system/breach.ts";

/** The way from one program to a deployment. */
export interface Connection {
  readonly url: string;
  readonly fetch: Fetch;
}

export interface Call<Result = unknown> {
  readonly id: string;
  readonly fromMs: number;
  /** Infinite until the call has ended. */
  toMs: number;
  /** Null unless the call has returned. */
  returned: { readonly result: Result } | null;
  error: unknown;
}

/** What a workload's own functions throw. */
export class WorkError extends Error {}

/** The codes of an outage, of a wait that was too long, and of a lease that an outage has ended. */
const expectedCodes: ReadonlySet<string> = new Set([
  "unreachable",
  "timeout",
  "unavailable",
  "no_leader",
  "overloaded",
  "lock_held",
  "lock_not_held",
  "lease_not_found",
]);

export class Caller {
  readonly raft: RaftClient;
  readonly random: Random;
  /** While this is above 0, no request leaves. To the store that looks like a crash. */
  cuts = 0;
  private readonly name: string;
  private calls = 0;

  constructor(name: string, { url, fetch }: Connection, random: Random) {
    this.name = name;
    this.random = random;
    const lostShare = random.pick([0, 0, 0.1, 0.3]);
    const unreliable: Fetch = async (address, init) => {
      if (this.cuts > 0) throw new Error("no connection");
      const response = await fetch(address, init);
      if (!random.chance(lostShare)) return response;
      await response.body?.cancel();
      throw new Error("the response is lost");
    };
    // With one attempt, each fault reaches the program as an error, whose `ambiguous` must be right.
    this.raft = connect({ url, fetch: unreliable, ...(random.chance(0.25) && { attempts: 1 }) });
  }

  /** Makes a call with a new id, and adds it to `calls` before it begins. Never throws. */
  async call<Result, Details extends object>(
    calls: (Call<Result> & Details)[],
    details: Details,
    make: (call: Call<Result> & Details) => Promise<Result>,
  ): Promise<Call<Result> & Details> {
    this.calls += 1;
    const id = `${this.name}.${this.calls}`;
    const open: Call<Result> = { id, fromMs: performance.now(), toMs: Infinity, returned: null, error: undefined };
    const call = { ...open, ...details };
    calls.push(call);
    try {
      call.returned = { result: await make(call) };
    } catch (error) {
      call.error = error;
    }
    call.toMs = performance.now();
    return call;
  }
}

/** The global timer is the one that a simulation replaces. */
export function sleep(durationMs: number): Promise<void> {
  return new Promise((resolve) => void setTimeout(resolve, durationMs));
}

/** Whether the call's error says that it has had no effect, and never will. */
export function isDenied({ error }: Call): boolean {
  return error instanceof WorkError || (error instanceof RaftError && !error.ambiguous);
}

export function hasCode({ error }: Call, code: string): boolean {
  return error instanceof RaftError && error.code === code;
}

export function describe({ id, fromMs, toMs, returned, error }: Call): string {
  const doubt = error instanceof RaftError && error.ambiguous ? " (ambiguous)" : "";
  const outcome = returned === null ? `${String(error)}${doubt}` : JSON.stringify(returned.result);
  return `${id} at ${fromMs.toFixed(0)} → ${toMs === Infinity ? "no answer" : `${outcome} at ${toMs.toFixed(0)}`}`;
}

/** Each call must have ended, with a result or with an error that a fault explains. */
export function checkEndings(calls: readonly Call[]): void {
  for (const call of calls) {
    const { toMs, returned, error } = call;
    demand(toMs < Infinity, "every request is answered", () => describe(call));
    const isExpected = error instanceof WorkError || (error instanceof RaftError && expectedCodes.has(error.code));
    demand(returned !== null || isExpected, "an error has a cause", () => describe(call));
  }
}
