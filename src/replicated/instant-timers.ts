/** Runs the timers without a delay that a call starts as microtasks, so that their code still belongs to the call. */

/** Code that polls for the outside would never end. */
const maxInstantTimers = 10_000;

/** Schedulers such as Effect's yield this way. An error would leave them stuck, for all objects of the isolate. */
export class InstantTimers {
  private started = 0;
  private readonly open = new Set<unknown>();

  /** Returns an id that no real timer has, or undefined if the call has started too many. */
  start(callback: () => void): number | undefined {
    if (this.started === maxInstantTimers) return undefined;
    this.started += 1;
    const id = (lastId -= 1);
    this.open.add(id);
    void Promise.resolve().then(() => this.open.delete(id) && callback());
    return id;
  }

  /** Returns false for a real timer. */
  cancel(id: unknown): boolean {
    this.open.delete(id);
    return typeof id === "number" && id < 0;
  }
}

let lastId = 0;
