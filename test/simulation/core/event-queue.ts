/** A queue of future events, ordered by time and then by insertion. */

export interface Event {
  readonly atMs: number;
  readonly sequence: number;
  readonly run: () => void;
}

/** A binary heap. */
export class EventQueue {
  private readonly heap: Event[] = [];
  private sequence = 0;

  get size(): number {
    return this.heap.length;
  }

  /** The time of the next event; infinite if there is none. */
  get nextMs(): number {
    return this.heap[0]?.atMs ?? Number.POSITIVE_INFINITY;
  }

  add(atMs: number, run: () => void): void {
    const { heap } = this;
    const event = { atMs, sequence: this.sequence, run };
    this.sequence += 1;
    let at = heap.length;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      const above = heap[parent] as Event;
      if (!precedes(event, above)) break;
      heap[at] = above;
      at = parent;
    }
    heap[at] = event;
  }

  /** Removes and returns the next event; undefined if there is none. */
  take(): Event | undefined {
    const { heap } = this;
    const first = heap[0];
    const last = heap.pop();
    if (last !== undefined && heap.length > 0) this.sink(last);
    return first;
  }

  /** Replaces the first event, and moves the new one down to its place in the heap. */
  private sink(event: Event): void {
    const { heap } = this;
    const { length } = heap;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= length) break;
      if (child + 1 < length && precedes(heap[child + 1] as Event, heap[child] as Event)) child += 1;
      const below = heap[child] as Event;
      if (!precedes(below, event)) break;
      heap[at] = below;
      at = child;
    }
    heap[at] = event;
  }
}

function precedes(event: Event, other: Event): boolean {
  return event.atMs < other.atMs || (event.atMs === other.atMs && event.sequence < other.sequence);
}
