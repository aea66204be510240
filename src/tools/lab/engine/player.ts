/**
 * A node of a scenario, which delays its messages until the scenario sends them.
 *
 * The scenarios of etcd/raft count time in ticks, and set a node's election timeout directly. This core counts
 * milliseconds, and draws its timeouts at random. So a `Player` maps ticks to milliseconds, and supplies the "random"
 * number that gives the wanted timeout. In a scenario with `real-time`, the timeouts come from the seed instead.
 */

import type { Configuration } from "../../../raft/configuration.ts";
import type { Entry, NodeId } from "../../../raft/entry.ts";
import type { Message } from "../../../raft/message.ts";
import { defaultOptions, type RaftOptions } from "../../../raft/options.ts";
import { Disk } from "./disk.ts";
import { Host } from "./host.ts";
import type { RealTime } from "./real-time.ts";

/**
 * The length of a tick, the unit of time of a scenario without `real-time`. The heartbeat interval is one tick, and the
 * shortest election timeout is three.
 */
export const tickMs = 1001;
const electionMinMs = 3000;
/** The election timeout of a node for which the scenario has not set one. It is long enough that no election starts. */
const unsetTimeoutTicks = 5;

export type NodeOptions = Partial<
  Pick<RaftOptions, "preVote" | "checkQuorum" | "leaseReads" | "maxInflightMessages" | "maxAppendBytes">
>;

/** The state of a node before its first start. */
export interface Beginning {
  /** The entry before the first one of its log. */
  readonly before: { readonly index: number; readonly term: number };
  readonly entries: readonly Entry[];
  readonly term: number;
  readonly configuration: Configuration;
}

export class Player extends Host {
  /** Messages of turns that the scenario has not processed yet. */
  delayed: Message[] = [];
  override send = (message: Message): void => void this.delayed.push(message);
  private readonly timeout: { ticks: number };

  constructor(
    id: NodeId,
    own: NodeOptions,
    { before, entries, term, configuration }: Beginning,
    time: RealTime | null,
  ) {
    const defaults = { ...defaultOptions, preVote: false, checkQuorum: false, maxInflightMessages: 256 };
    const electionMaxMs = time === null ? electionMinMs + 1 : 2 * electionMinMs;
    const options = { ...defaults, ...own, heartbeatMs: 1000, electionMinMs, electionMaxMs };
    const disk = before.index > 0 ? Disk.behind(configuration, before) : new Disk(configuration, entries);
    disk.hardState = { term, vote: null };
    const timeout = { ticks: unsetTimeoutTicks };
    super(id, options, disk, time?.random ?? (() => fractionOf(timeout.ticks)), time?.nowMs);
    this.timeout = timeout;
  }

  override crash(): void {
    super.crash();
    this.delayed = [];
  }

  setElectionTimeout(ticks: number): void {
    // This also changes the running timer. etcd does the same, as it compares the time since the timer's start.
    const role = (this.raft as unknown as { current: { deadlineMs: number; timeoutFraction?: number } }).current;
    role.deadlineMs += (ticks - this.timeout.ticks) * tickMs;
    this.timeout.ticks = ticks;
    if (role.timeoutFraction !== undefined) role.timeoutFraction = fractionOf(ticks);
  }
}

/**
 * Returns the "random" number that gives a timeout of so many ticks. The core multiplies it by the width of the range
 * of timeouts, which is one millisecond here, and adds the shortest timeout.
 */
function fractionOf(ticks: number): number {
  return ticks * tickMs - electionMinMs;
}
