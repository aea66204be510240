/** A node of a scenario, which runs a turn only on command and counts time in ticks. */

import type { Configuration } from "../../../src/raft/configuration.ts";
import type { Entry, NodeId } from "../../../src/raft/entry.ts";
import type { Message } from "../../../src/raft/message.ts";
import { defaultOptions, type RaftOptions } from "../../../src/raft/options.ts";
import { Disk } from "../../raft/disk.ts";
import { TestNode } from "../../raft/test-node.ts";

/** Scenarios measure time in ticks: a heartbeat is one, the shortest election timeout three. */
export const tickMs = 1001;
const electionMinMs = 3000;
/** So long that no election starts unless a scenario sets its timeout. */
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

export class Player extends TestNode {
  /** Messages of turns that the scenario has not processed yet. */
  held: Message[] = [];
  override send = (message: Message): void => void this.held.push(message);
  private readonly timeout: { ticks: number };

  constructor(id: NodeId, own: NodeOptions, { before, entries, term, configuration }: Beginning) {
    const defaults = { ...defaultOptions, preVote: false, checkQuorum: false, maxInflightMessages: 256 };
    const options = { ...defaults, ...own, heartbeatMs: 1000, electionMinMs, electionMaxMs: electionMinMs + 1 };
    const disk = before.index > 0 ? Disk.behind(configuration, before) : new Disk(configuration, entries);
    disk.hardState = { term, vote: null };
    const timeout = { ticks: unsetTimeoutTicks };
    super({ id, options, disk, random: () => fractionOf(timeout.ticks) });
    this.timeout = timeout;
  }

  override crash(): void {
    super.crash();
    this.held = [];
  }

  setElectionTimeout(ticks: number): void {
    // This also changes the running timer. etcd does the same, as it compares the time since the timer's start.
    const role = (this.raft as unknown as { current: { deadlineMs: number; timeoutFraction?: number } }).current;
    role.deadlineMs += (ticks - this.timeout.ticks) * tickMs;
    this.timeout.ticks = ticks;
    if (role.timeoutFraction !== undefined) role.timeoutFraction = fractionOf(ticks);
  }

  /** As in the interaction tests of etcd/raft, no turn follows an event automatically. */
  protected override settle(): void {}
}

/** The position of a timeout in the range of timeouts, which is one millisecond wide. */
function fractionOf(ticks: number): number {
  return ticks * tickMs - electionMinMs;
}
