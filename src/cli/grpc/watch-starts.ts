/** Delays unary calls until the watches that were requested before them have started. */

import type { JsonMessage } from "./transcode.ts";

/** The longest delay by one step of a stream. A watch waits for a leader, and a client may have stopped reading. */
const patienceMs = 2000;

/** The progress of one watch stream. */
export interface StreamStarts {
  connected(): void;
  requested(request: JsonMessage): void;
  responded(response: JsonMessage): void;
  ended(): void;
}

/**
 * Some clients, such as jetcd, send a put or a range without waiting for their watch's `created`. etcd starts a watch faster
 * than it serves such a call. Here the call would overtake the watch, which would then miss the changes in between.
 */
export class WatchStarts {
  private readonly steps = new Set<Promise<void>>();

  /** Never rejects. */
  async untilStarted(): Promise<void> {
    if (this.steps.size === 0) return;
    await Promise.all(this.steps);
    // The requests of a new stream are read only when it is connected.
    await Promise.all(this.steps);
  }

  track(): StreamStarts {
    const endConnecting = this.beginStep();
    // The store sends one `created` for each creation, in their order.
    const creations: ((() => void) | undefined)[] = [];
    return {
      // The requests that have already arrived are read before the next turn of the event loop.
      connected: () => void setImmediate(endConnecting),
      requested: ({ create_request: creation }) => {
        if (creation === undefined) return;
        const { start_revision: start = "0" } = creation as JsonMessage;
        creations.push(start === "0" ? this.beginStep() : undefined);
      },
      responded: ({ created }) => {
        if (created === true) creations.shift()?.();
      },
      ended: () => {
        for (const end of [endConnecting, ...creations]) end?.();
      },
    };
  }

  /** Returns the function that ends the step. */
  private beginStep(): () => void {
    let end!: () => void;
    const step = new Promise<void>((resolve) => {
      const timer = setTimeout(() => end(), patienceMs).unref();
      end = () => {
        clearTimeout(timer);
        this.steps.delete(step);
        resolve();
      };
    });
    this.steps.add(step);
    return end;
  }
}
