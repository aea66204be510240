/**
 * Keeps the fragments of a revision together on a stream with several watches.
 *
 * A revision with many events can be sent as several messages, which etcd calls fragments. All watches of a
 * `WatchSession` share one stream, and send through one `WatchOutput`, which decides whose message goes next.
 */

import type { WatchResponse } from "../messages.ts";
import type { Send } from "../method.ts";

/**
 * The most messages that are written while the client has not taken them. Each stays in memory as text until then, and
 * one event can cause a message for every watch of the stream.
 */
const maxWrites = 4;

/**
 * etcd's Go client has one buffer for the fragments of a stream. Another message between two of them makes it drop events
 * without an error. So the sender of a fragment has the stream to itself until it sends a message that is not a fragment.
 */
export class WatchOutput {
  /** The time of the last message. */
  sentAtMs = Date.now();
  private readonly write: Send<WatchResponse>;
  /** Resolves when all senders so far have finished. */
  private free = Promise.resolve();
  private writes = 0;
  private open: { readonly sender: object; readonly release: () => void } | null = null;

  constructor(write: Send<WatchResponse>) {
    this.write = write;
  }

  /** Whether the last message is a fragment of this sender. */
  isOpenFor(sender: object): boolean {
    return this.open?.sender === sender;
  }

  /**
   * @param build runs when the stream is free for this sender. It returns undefined if there is nothing to send any
   * more
   * @param times how often the response is sent
   */
  async send(sender: object, build: () => WatchResponse | undefined, times = 1): Promise<void> {
    const release = this.open?.sender === sender ? this.open.release : await this.acquire();
    this.open = null;
    let isLast = true;
    try {
      const response = build();
      if (response === undefined) return;
      isLast = response.fragment !== true;
      if (!isLast) this.open = { sender, release };
      this.sentAtMs = Date.now();
      for (let left = times; left > 1; left -= 1) await this.write(response);
      const written = this.write(response);
      this.writes += 1;
      // The connection keeps the order of writes, so the next sender need not wait for the client.
      if (isLast && this.writes <= maxWrites) release();
      await written.finally(() => (this.writes -= 1));
    } finally {
      if (isLast) release();
    }
  }

  /** Releases the stream if a sender still holds it between two fragments, so that the waiting senders can continue. */
  close(): void {
    this.open?.release();
    this.open = null;
  }

  private async acquire(): Promise<() => void> {
    const { free } = this;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.free = promise;
    await free;
    return resolve;
  }
}
