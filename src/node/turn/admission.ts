/**
 * Limits how many requests a node works on at the same time, so that each accepted one is answered soon.
 *
 * Without a limit, an overloaded node would queue requests until all of them time out, and the clients' retries would
 * add more. So the node refuses a request at once if too many are open. The limit follows the rate at which the node
 * has lately answered, which is measured in short windows.
 */

import type { CallOutcome } from "../protocol/calls.ts";
import type { HostedMachine } from "../contract/internal.ts";
import { refusal } from "../base/refusals.ts";

/** An accepted request waits about this long at most. Requests that would wait longer are refused. */
export const maxWaitMs = 500;
/** The node always takes this many requests, however slow it is: with so few, the network or a peer is the cause. */
export const minRequests = 128;
/** The limit of a node that does not know its rate yet: what a Durable Object serves in a second. */
export const firstRequests = 1000;
/** How long the node measures before it changes the limit. */
const windowMs = 250;

/**
 * The node answers `rate` requests a second, so a request that finds `rate * maxWaitMs` others waits for `maxWaitMs`
 * (Little's law). That number is the limit.
 *
 * The measured rate is the node's capacity only while requests queue up. Otherwise it is the rate at which the clients
 * send, and says nothing about what the node could do. Requests count as queued up if even the fastest one waits for
 * long, in two windows in a row (CoDel, RFC 8289, section 3). So a burst or a slow request does not lower the limit,
 * because other requests are fast. Nor does an outage, because the window after it is fast.
 */
export class Admission {
  /** How many requests were refused, and how many were accepted. */
  refused = 0;
  accepted = 0;
  private limit = firstRequests;
  private open = 0;
  private nowMs = Number.NEGATIVE_INFINITY;
  /** Whether all requests of the window before this one were slow. */
  private wasSlow = false;
  private window = { startMs: Number.NEGATIVE_INFINITY, answered: 0, fastestMs: Number.POSITIVE_INFINITY, full: false };

  /** Whether the caller has to refuse the next request: it would wait for too long, and is not urgent. */
  refuses(isUrgent: () => boolean = () => false): boolean {
    if (this.open < this.limit || isUrgent()) return false;
    this.refused += 1;
    this.window.full = true;
    return true;
  }

  /** Whether so many requests are open that a delay could lead to refusals. */
  get isCrowded(): boolean {
    return this.open >= minRequests / 2;
  }

  /** Counts a request until its outcome is known. */
  accept(outcome: Promise<CallOutcome | readonly CallOutcome[]>, nowMs: number): void {
    this.passed(nowMs);
    if (this.open === 0) {
      // A burst may have been shorter than a window. It shows all the same that the node can do more.
      this.growIfFast();
      this.startWindow();
    }
    this.accepted += 1;
    this.open += 1;
    const end = (ended: CallOutcome | readonly CallOutcome[]): void => {
      this.open -= 1;
      // How long a request without a result has waited says nothing about the others.
      if ([ended].flat().some(({ done }) => done)) this.answered(nowMs);
    };
    // The caller handles the error of a turn that has failed.
    outcome.then(end, () => end([]));
  }

  /**
   * Called with the time of each event of the node. Requests get their outcomes during events, so this is also the time
   * at which they end.
   */
  passed(nowMs: number): void {
    this.nowMs = Math.max(this.nowMs, nowMs);
  }

  private answered(acceptedAtMs: number): void {
    const { window, nowMs } = this;
    window.answered += 1;
    window.fastestMs = Math.min(window.fastestMs, nowMs - acceptedAtMs);
    if (nowMs - window.startMs >= windowMs) this.adapt();
  }

  private adapt(): void {
    const { startMs, answered, fastestMs } = this.window;
    const isSlow = fastestMs > maxWaitMs;
    if (isSlow && this.wasSlow) {
      this.limit = Math.max(minRequests, Math.ceil((answered / (this.nowMs - startMs)) * maxWaitMs));
    } else {
      this.growIfFast();
    }
    this.wasSlow = isSlow;
    this.startWindow();
  }

  private growIfFast(): void {
    const { full, fastestMs } = this.window;
    if (full && fastestMs < maxWaitMs / 2) this.limit *= 2;
  }

  private startWindow(): void {
    this.window = { startMs: this.nowMs, answered: 0, fastestMs: Number.POSITIVE_INFINITY, full: false };
  }
}

/** Reads and writes wait for different things, so each have a limit of their own. */
export class RequestGate {
  readonly writes = new Admission();
  readonly reads = new Admission();
  private readonly machine: () => Pick<HostedMachine, "isUrgent">;

  constructor(machine: () => Pick<HostedMachine, "isUrgent">) {
    this.machine = machine;
  }

  refusesWrite(commands: readonly Uint8Array[]): boolean {
    return this.writes.refuses(() => commands.every((command) => this.isUrgent(command, "command")));
  }

  /** A read without a query only confirms the leader, or opens a stream. It is never refused. */
  refusesRead(query: Uint8Array | null): boolean {
    return query !== null && this.reads.refuses(() => this.isUrgent(query, "query"));
  }

  /** Called at each event of the node. */
  passed(nowMs: number): void {
    this.writes.passed(nowMs);
    this.reads.passed(nowMs);
  }

  private isUrgent(request: Uint8Array, kind: "command" | "query"): boolean {
    return this.machine().isUrgent?.(request, kind) ?? false;
  }
}

export const tooManyRequests = refusal("overloaded", "this node has more requests than it can answer in time");
