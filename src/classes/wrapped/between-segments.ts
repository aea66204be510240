/**
 * Runs the library's work for a wrapped class when no code of the class runs and no transaction is open.
 *
 * Each segment runs in a transaction that is undone afterwards. If the library proposed a command or started the next
 * segment from within one, its own writes would be undone too. So `InstanceGates` queues such work here, and it runs in a later
 * event.
 */

export class BetweenSegments {
  private readonly waiting: (() => void)[] = [];
  private wake = (): void => undefined;

  constructor(isFree: () => boolean, nextEvent: () => Promise<void>) {
    void this.serve(isFree, nextEvent);
  }

  add(work: () => void): void {
    this.waiting.push(work);
    this.wake();
  }

  /** Call it when a transaction has ended. */
  freed(): void {
    this.wake();
  }

  /**
   * Runs the queued work from one loop, which has the async context of the object's start. If the work ran in the
   * context of the class's code that has queued it, the node would pass that context on to other calls.
   */
  private async serve(isFree: () => boolean, nextEvent: () => Promise<void>): Promise<never> {
    for (;;) {
      while (this.waiting.length === 0 || !isFree()) await new Promise<void>((resolve) => void (this.wake = resolve));
      await nextEvent();
      if (isFree()) for (const work of this.waiting.splice(0)) work();
    }
  }
}
