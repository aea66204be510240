/**
 * Lets a Raft node follow the clock of a test.
 *
 * The node raises its cluster time to that of the last jump (`jump.ts`), and reports its next timer, so that the jump
 * can wait until all due work is done.
 */

import type { Node } from "../../../node/node.ts";
import type { MonotonicClock } from "../../../node/base/timers.ts";
import { clockState } from "./wall-clock.ts";

/** A node runs its due timers for a call to this address, and returns a `TimeReport`, or null if it is not a member. */
export const reportAddress = "https://live.internal/time";
/** Like `reportAddress`, but the node also starts an election if its group is idle. */
export const wakeAddress = `${reportAddress}?wake`;

export interface TimeReport {
  readonly term: number;
  readonly leads: boolean;
  readonly timeMs: number;
  /** The cluster time of the state machine's next timer. */
  readonly timerMs: number | null;
  /** How much later than its TTL a lease ends. */
  readonly marginMs: number;
  /** Whether entries, an alarm handler or effects are under way. */
  readonly isWorking: boolean;
}

/** The clock of each object's latest node, by the id of the object. */
export const nodeClocks = new Map<string, MonotonicClock>();

/** The handlers of the node's object, without this clock. */
interface Handlers {
  readonly fetch: (request: Request) => Promise<Response>;
  readonly alarm: (info?: AlarmInvocationInfo) => Promise<void>;
  /** Whether an alarm handler or an effect of a replicated class is under way. */
  readonly isWorking: () => boolean;
}

/** Takes the events of one object before its node does. */
export class NodeTime {
  readonly #id: string;
  readonly #object: Handlers;
  #node: Node | undefined;

  constructor(id: DurableObjectId, object: Handlers) {
    this.#id = id.toString();
    this.#object = object;
  }

  started(started: Node): void {
    const { group, node } = started.stored.identity;
    clockState.nodes[this.#id] ??= { group, node, floorMs: 0 };
    nodeClocks.set(this.#id, started.environment.clock);
    this.#node = started;
    this.#catchUp();
  }

  async fetch(request: Request): Promise<Response> {
    this.#catchUp();
    if (!request.url.startsWith(reportAddress)) return await this.#object.fetch(request);
    // This starts a node that has left memory.
    if (this.#node === undefined) await this.#object.alarm();
    return Response.json(this.#report(request.url === wakeAddress));
  }

  alarm(info?: AlarmInvocationInfo): Promise<void> {
    this.#catchUp();
    return this.#object.alarm(
      info?.scheduledTime === undefined ? info : { ...info, scheduledTime: info.scheduledTime + clockState.aheadMs },
    );
  }

  #catchUp(): void {
    const floorMs = clockState.nodes[this.#id]?.floorMs ?? 0;
    if (floorMs > 0) this.#node?.driver.raft.clusterTime.skipTo(floorMs, this.#node.nowMs());
  }

  #report(wakes: boolean): TimeReport | null {
    const node = this.#node;
    if (node?.driver.isActive !== true || node.membership.status !== "member") return null;
    const { driver } = node;
    if (wakes) driver.wakeGroup(driver.raft.leader, node.nowMs());
    driver.current(node.nowMs());
    driver.onTimer(node.nowMs());
    const { term, role, clusterTime, log, options } = driver.raft;
    return {
      term,
      leads: role === "leader",
      timeMs: clusterTime.read(node.nowMs()),
      timerMs: Number.isFinite(clusterTime.timerMs) ? clusterTime.timerMs : null,
      marginMs: options.clockMarginMs ?? 0,
      isWorking: log.appliedIndex < log.lastIndex || this.#object.isWorking(),
    };
  }
}
