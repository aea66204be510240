/** Keeps the fragments of a revision together on a stream with several watches. */

import type { WatchResponse } from "../messages.ts";
import type { Send } from "../method.ts";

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
  private open: { readonly sender: object; readonly release: () => void } | null = null;

  constructor(write: Send<WatchResponse>) {
    this.write = write;
  }

  /** Whether the last message is a fragment of this sender. */
  isOpenFor(sender: object): boolean {
    return this.open?.sender === sender;
  }

  /** @param build runs when it is the sender's turn. It returns undefined if there is nothing to send any more */
  async send(sender: object, build: () => WatchResponse | undefined): Promise<void> {
    const release = this.open?.sender === sender ? this.open.release : await this.acquire();
    this.open = null;
    let written: Promise<void>;
    try {
      const response = build();
      if (response === undefined) return;
      this.sentAtMs = Date.now();
      written = this.write(response);
      if (response.fragment === true) this.open = { sender, release };
    } finally {
      // The connection keeps the order of writes, so the next sender need not wait for the client.
      if (this.open === null) release();
    }
    await written;
  }

  /** Lets the senders go on that wait for a last fragment. */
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
