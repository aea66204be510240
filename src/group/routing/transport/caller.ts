/**
 * The kinds of callers, which differ in how they share the six open calls that the platform allows a request or an
 * object.
 *
 * The platform queues a seventh call until one of the six has ended, and does not report that. To routing, a queued
 * call looks like a call to a silent node. A request to the HTTP API has its six calls to itself. A Worker that uses a
 * binding, or a Durable Object, may have them all taken by other work. `BlockedCallers` and `Backlog` keep routing from
 * blaming a node for the caller's own queue.
 */

import { maxAttemptMs } from "../../../node/protocol/calls.ts";
import { callContext } from "../../../support/platform/observed.ts";
import type { NodeCall } from "./node-call.ts";

export interface Caller {
  /** Whether other calls of the same request or object may be open. */
  readonly sharesCalls: boolean;
  /** Whether another request may send its calls in a bundle. A Durable Object's calls would bypass its gates that way. */
  readonly isWorker: boolean;
  /**
   * Whether the caller is a Raft node that calls another group. A node shares its client with no other caller, and its
   * `CallBudget` may leave that client only two open calls. So it searches for leaders less, and bundles more calls.
   */
  readonly isNode: boolean;
  /** While this caller searches for a leader, similar callers start no search of their own for this long. */
  readonly searchesAloneMs: number;
}

const callers = {
  /** A request to the HTTP API. */
  request: { sharesCalls: false, isWorker: true, isNode: false, searchesAloneMs: 0 },
  /** A Worker that uses a binding or a stub. */
  worker: { sharesCalls: true, isWorker: true, isNode: false, searchesAloneMs: 1000 },
  /** A Durable Object, or code that has not proved to be anything else. */
  object: { sharesCalls: true, isWorker: false, isNode: false, searchesAloneMs: 1000 },
  node: { sharesCalls: true, isWorker: false, isNode: true, searchesAloneMs: Infinity },
} as const satisfies Record<string, Caller>;

type Flags = Pick<NodeCall, "keepAlive" | "hasFewCalls">;

/** The entry points set these flags, and only this function interprets them. */
export function callerOf({ keepAlive, hasFewCalls }: Flags): Caller {
  if (hasFewCalls === true) return callers.node;
  if (keepAlive?.isSoleCaller === true) return callers.request;
  return keepAlive?.isWorker === true ? callers.worker : callers.object;
}

/** Whether calls that hang can keep the caller from making others. A node's `CallBudget` prevents that. */
export function mayBeBlocked(flags: Flags): boolean {
  const { sharesCalls, isNode } = callerOf(flags);
  return sharesCalls && !isNode;
}

/**
 * The most blocked callers that are remembered. Each is tested with `isPresent`, which catches an exception if the
 * caller is another one, and that takes 20 µs. A caller that is dropped while it is still blocked is soon added again.
 */
const maxBlocked = 3;
/** How long a caller counts as blocked. That is longer than the longest discovery of a leader. */
const blockedForMs = 6000;

/**
 * The latest callers that have had no response from any node of a group. Their six calls may be taken, which the platform does
 * not report. So other callers do not wait for their searches.
 */
export class BlockedCallers {
  private latest: readonly { readonly isPresent: () => boolean; readonly atMs: number }[] = [];

  /** If the present request or object is a blocked caller, returns the `isPresent` function that identifies it. */
  find(flags: Flags): (() => boolean) | undefined {
    if (!mayBeBlocked(flags)) return undefined;
    return this.latest.find((one) => ageOf(one.atMs) < blockedForMs && one.isPresent())?.isPresent;
  }

  add(flags: Flags): void {
    if (!mayBeBlocked(flags)) return;
    const isPresent = this.find(flags) ?? callContext.remember();
    const others = this.latest.filter((other) => other.isPresent !== isPresent);
    this.latest = [{ isPresent, atMs: Date.now() }, ...others].slice(0, maxBlocked);
  }
}

/**
 * While the caller's queue of calls moves, some call is answered at least this often. A call that takes no longer than
 * this shows no queue.
 */
const stepMs = 400;

/**
 * Estimates whether a call is still in the platform's queue, because its caller has six others open. The platform
 * starts calls in their order. So while earlier calls to other groups are answered late, a node's silence proves
 * nothing, and calls to check that node would only lengthen the queue.
 */
export class Backlog {
  private latest = { group: "", beganMs: 0, endedMs: Number.NEGATIVE_INFINITY };
  private ofAnother = this.latest;

  answered(group: string, beganMs: number): void {
    if (ageOf(beganMs) <= stepMs) return;
    if (group !== this.latest.group) this.ofAnother = this.latest;
    this.latest = { group, beganMs, endedMs: Date.now() };
  }

  /** Whether a call to this group that began at that time may have spent most of it in the queue. */
  mayHold(group: string, sinceMs: number): boolean {
    const latest = group === this.latest.group ? this.ofAnother : this.latest;
    const isMoving = ageOf(latest.endedMs) <= stepMs;
    return isMoving && latest.beganMs < sinceMs + stepMs && ageOf(sinceMs) < maxAttemptMs;
  }
}

/** Requests and objects of one isolate have different clocks, so a time can lie ahead. */
export function ageOf(timeMs: number): number {
  return Math.abs(Date.now() - timeMs);
}
