/**
 * Shares the result of a read among the connections that need it in the same event.
 *
 * After a gap in an object's messages, all clients of a node need the object's state at once. `Live` reads it through
 * this cache, so that the read method runs once and not for each client. A result is valid only until the next
 * microtask or the next applied entry.
 */

export class SharedReads {
  private readonly outcomes = new Map<string, { readonly text: string } | { readonly error: unknown }>();
  private readonly read: (name: string) => string;
  private index = Number.NaN;

  constructor(read: (name: string) => string) {
    this.read = read;
  }

  /** How many different reads this event has made. */
  get size(): number {
    return this.outcomes.size;
  }

  /**
   * Throws what the read has thrown.
   *
   * @param index of the last applied entry
   */
  get(name: string, index: number): string {
    if (index !== this.index) this.outcomes.clear();
    this.index = index;
    if (this.outcomes.size === 0) queueMicrotask(() => this.outcomes.clear());
    let outcome = this.outcomes.get(name);
    try {
      outcome ??= { text: this.read(name) };
    } catch (error) {
      outcome = { error };
    }
    this.outcomes.set(name, outcome);
    if ("error" in outcome) throw outcome.error;
    return outcome.text;
  }
}
