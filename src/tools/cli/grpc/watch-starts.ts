/**
 * Delays the unary calls of a connection until the watches that it requested before them have started.
 *
 * Some clients of etcd, such as jetcd, request a watch and then send a put or a range without waiting for the watch's
 * `created`. That works with etcd, which starts a watch faster than it serves such a call. The gRPC proxy first has to
 * open a WebSocket to the store, so the call would overtake the watch, and the watch would miss the changes in between.
 */

import type { JsonMessage } from "./transcode.ts";

/**
 * The longest that a call waits for one step of a stream, which is its connection or the creation of a watch. A limit
 * is needed because a watch waits for a leader, and because its client may have stopped reading.
 */
const patienceMs = 2000;

/** The watch streams of one connection that are still starting. */
export class WatchStarts {
  private readonly starting = new Set<StreamStarts>();

  /**
   * Delays a unary call until the watches that were requested before it have started. It never rejects. It waits for
   * one stream at a time, so that a call has at most one timer.
   */
  async untilStarted(): Promise<void> {
    const untilMs = performance.now() + 2 * patienceMs;
    for (const stream of Array.from(this.starting)) await stream.untilStarted(untilMs);
  }

  track(): StreamStarts {
    return new StreamStarts(this.starting);
  }
}

/**
 * Tracks how far one watch stream has started. Its first step is opening the WebSocket, and each request to create a
 * watch is a further one. The store confirms the creations in order, so two counters are enough.
 */
export class StreamStarts {
  private readonly starting: Set<StreamStarts>;
  private begun = 1;
  private finished = 0;
  /** The latest step that must finish before unary calls continue, and the time at which they stop waiting for it. */
  private barrier = { step: 1, untilMs: performance.now() + patienceMs };
  /** The step that each delayed call waits for, in ascending order. */
  private readonly calls = new Map<() => void, number>();

  /** @param starting contains this stream until it has reached its barrier */
  constructor(starting: Set<StreamStarts>) {
    this.starting = starting.add(this);
  }

  connected(): void {
    // The requests that have already arrived are read before the next iteration of the event loop. So they are counted
    // before the delayed calls continue.
    setImmediate(() => this.finish(1));
  }

  requested({ create_request: creation }: JsonMessage): void {
    if (creation === undefined) return;
    this.begun += 1;
    const { start_revision: start = "0" } = creation as JsonMessage;
    if (start !== "0" || this.finished >= this.begun) return;
    this.barrier = { step: this.begun, untilMs: performance.now() + patienceMs };
    this.starting.add(this);
  }

  responded({ created }: JsonMessage): void {
    if (created === true) this.finish(1);
  }

  ended(): void {
    this.finish(Infinity);
  }

  async untilStarted(untilMs: number): Promise<void> {
    // The requests of a new stream are read only when it is connected.
    if (this.finished === 0) await this.untilBarrier(untilMs);
    await this.untilBarrier(untilMs);
  }

  private async untilBarrier(untilMs: number): Promise<void> {
    const delayMs = Math.min(untilMs, this.barrier.untilMs) - performance.now();
    if (this.finished >= this.barrier.step || delayMs <= 0) return;
    await new Promise<void>((resolve) => {
      const release = (): void => {
        clearTimeout(timer);
        this.calls.delete(release);
        resolve();
      };
      const timer = setTimeout(release, delayMs).unref();
      this.calls.set(release, this.barrier.step);
    });
  }

  private finish(steps: number): void {
    this.finished += steps;
    if (this.finished >= this.barrier.step) this.starting.delete(this);
    for (const [release, step] of this.calls) {
      if (step > this.finished) return;
      release();
    }
  }
}
