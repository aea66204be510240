/**
 * Shares the result of a read among the connections that need it in the same event.
 *
 * After a gap in an object's messages, all clients of a node need the object's state at once. `Live` reads it through
 * this cache, so that the read method runs once and not for each client. A result is valid only until the next
 * microtask or the next applied entry.
 */

type Outcome = { readonly text: string | null } | { readonly error: unknown };

export class SharedReads {
  private readonly outcomes = new Map<string, Outcome>();
  private readonly read: (name: string) => string | null;
  private index = Number.NaN;

  /** @param read returns null while the result is not available */
  constructor(read: (name: string) => string | null) {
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
  get(name: string, index: number): string | null {
    const outcome = this.outcomeOf(name, index);
    if ("error" in outcome) throw outcome.error;
    return outcome.text;
  }

  /** Whether `get` returns a result or throws. @param read replaces the usual one */
  has(name: string, index: number, read = this.read): boolean {
    return hasEnded(this.outcomeOf(name, index, read));
  }

  private outcomeOf(name: string, index: number, read = this.read): Outcome {
    if (index !== this.index) this.outcomes.clear();
    this.index = index;
    let outcome = this.outcomes.get(name);
    try {
      outcome ??= { text: read(name) };
    } catch (error) {
      outcome = { error };
    }
    if (!hasEnded(outcome)) return outcome;
    if (this.outcomes.size === 0) queueMicrotask(() => this.outcomes.clear());
    this.outcomes.set(name, outcome);
    return outcome;
  }
}

function hasEnded(outcome: Outcome): boolean {
  return "error" in outcome || outcome.text !== null;
}
