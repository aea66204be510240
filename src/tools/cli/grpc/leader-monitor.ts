/**
 * Finds out whether the group has a leader, for calls that require one and for health checks.
 *
 * A client of etcd can ask for an error instead of a wait while its server has no leader. The gRPC proxy is not a
 * member of the group, so it finds out with a probe: a read that only a leader with a majority can answer.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { grpcCode, hasCode, noLeader } from "./status.ts";
import type { Caller, Upstream } from "./upstream.ts";

export interface MonitorTiming {
  /**
   * How long the proxy sends no further probe after it has found a leader. All calls share that result. If it has found
   * no leader, it probes again after a fifth of this time.
   */
  readonly intervalMs: number;
  /**
   * How long probes must fail before the group counts as having no leader. An election or one lost connection must not
   * end all watches.
   */
  readonly patienceMs: number;
}

/** The store itself gives up after 10 seconds. */
const probeTimeoutMs = 15_000;

/** Probes only when a call needs the result, so that the probes do not keep an idle group awake. */
export class LeaderMonitor {
  private readonly upstream: Upstream;
  private readonly timing: MonitorTiming;
  private readonly stopped: AbortSignal;
  private last = { hasLeader: true, untilMs: 0 };
  private probing: Promise<boolean> | undefined;

  constructor(
    upstream: Upstream,
    stopped: AbortSignal,
    timing: MonitorTiming = { intervalMs: 5000, patienceMs: 3000 },
  ) {
    this.upstream = upstream;
    this.stopped = stopped;
    this.timing = timing;
  }

  async hasLeader({ token }: Caller): Promise<boolean> {
    if (performance.now() < this.last.untilMs) return this.last.hasLeader;
    this.probing ??= this.probeUntilSure(token).finally(() => (this.probing = undefined));
    return await this.probing;
  }

  async require(caller: Caller): Promise<void> {
    if (!(await this.hasLeader(caller))) throw noLeader();
  }

  /** Yields whether the group has a leader, at once and then after each change. Throws when the call ends. */
  async *changes(caller: Caller): AsyncGenerator<boolean, never> {
    let known: boolean | undefined;
    for (;;) {
      const hasLeader = await this.hasLeader(caller);
      if (hasLeader !== known) yield hasLeader;
      known = hasLeader;
      await sleep(Math.max(1, this.last.untilMs - performance.now()), undefined, { signal: caller.signal });
    }
  }

  private async probeUntilSure(token: string | undefined): Promise<boolean> {
    const { intervalMs, patienceMs } = this.timing;
    const startMs = performance.now();
    let hasLeader = await this.probe(token);
    while (!hasLeader && performance.now() - startMs < patienceMs) {
      await sleep(patienceMs / 6, undefined, { signal: this.stopped });
      hasLeader = await this.probe(token);
    }
    // A leader that has returned should be noticed soon.
    this.last = { hasLeader, untilMs: performance.now() + (hasLeader ? intervalMs : intervalMs / 5) };
    return hasLeader;
  }

  /**
   * Sends a read that the leader must confirm with a majority. Only the status `unavailable` counts as a missing
   * leader. Any other error, such as a refusal of this caller's token, does not.
   */
  private async probe(token: string | undefined): Promise<boolean> {
    const caller = { token, signal: AbortSignal.timeout(probeTimeoutMs) };
    try {
      await (await this.upstream.post("v3/lease/timetolive", {}, caller)).text();
      return true;
    } catch (error) {
      return !hasCode(error, grpcCode.unavailable);
    }
  }
}
