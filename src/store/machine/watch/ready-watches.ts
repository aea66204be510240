/**
 * Collects watches that can continue at once, so that thousands of them need few events.
 *
 * A watch that is behind continues when its connection reports room, in an event of its own. If thousands of readers
 * have taken everything, each would cause such an event. So only one of them, the sender, asks its connection, and that
 * event continues as many watches as its budget allows.
 */

import type { Watcher } from "./watcher.ts";

export class ReadyWatches {
  private readonly watchers = new Set<Watcher>();
  /** The watch whose connection provides the next event. */
  private sender: Watcher | null = null;
  private readonly proceed: (watchers: Iterable<Watcher>) => void;

  /** @param proceed takes some of the watches, in an event of its own */
  constructor(proceed: (watchers: Iterable<Watcher>) => void) {
    this.proceed = proceed;
  }

  /** The reader of the watch must have taken everything. */
  add(watcher: Watcher): void {
    this.watchers.add(watcher);
    this.requestEvent();
  }

  delete(watcher: Watcher): void {
    this.watchers.delete(watcher);
    if (this.sender !== watcher) return;
    // Its connection is closed, and provides no event.
    this.sender = null;
    this.requestEvent();
  }

  private requestEvent(): void {
    if (this.sender !== null) return;
    const [watcher] = this.watchers;
    if (watcher === undefined) return;
    this.sender = watcher;
    watcher.sink.onRoom?.(() => {
      if (this.sender !== watcher) return;
      this.sender = null;
      this.proceed(this.taken());
      this.requestEvent();
    });
  }

  private *taken(): Generator<Watcher, void> {
    for (const watcher of this.watchers) {
      this.watchers.delete(watcher);
      yield watcher;
    }
  }
}
