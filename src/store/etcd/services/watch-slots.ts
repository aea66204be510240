/**
 * Limits how many watches of one stream have a large message in memory.
 *
 * A watch of a `WatchSession` takes a "slot" before it receives a large message from its node, and returns it once that
 * is sent to the client.
 */

/**
 * Without this limit, one large change that concerns all watches of a stream would be in memory once for each of them.
 */
const maxSlots = 4;

export class WatchSlots {
  private readonly holders = new Set<object>();
  private readonly waiting = new Map<object, () => void>();

  /** Resolves when the watch has a slot, and so may receive a large message. It keeps the slot until `end`. */
  async take(watch: object): Promise<void> {
    if (this.holders.has(watch) || this.holders.size < maxSlots) this.holders.add(watch);
    else await new Promise<void>((resolve) => this.waiting.set(watch, resolve));
  }

  end(watch: object): void {
    const [next] = this.waiting;
    if (!this.holders.delete(watch) || next === undefined) return;
    const [other, proceed] = next;
    this.waiting.delete(other);
    this.holders.add(other);
    proceed();
  }
}
