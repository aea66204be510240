/** Notices when a refusal ends work that a method does not await, whose writes would be missing without an error. */

import type { RefusalObserver } from "./same-world.ts";

/** Node has none. */
const events = globalThis as Partial<Pick<EventTarget, "addEventListener" | "removeEventListener">>;

export class LostRefusals implements RefusalObserver {
  /** The first refusal of the run. */
  first: Error | null = null;
  hasTimer = false;
  private hasRejection = false;

  refused(error: Error, isTimer: boolean): void {
    if (this.first === null) events.addEventListener?.("unhandledrejection", this.rejected);
    this.first ??= error;
    this.hasTimer ||= isTimer;
  }

  /** Called when a promise fails that no code awaits. A library can have replaced the error. */
  readonly rejected = (): void => {
    this.hasRejection ||= this.first !== null;
  };

  /** @param isAsync false for a method that 75fb1e0 could run, where a call has succeeded beside a refused `fetch` */
  throwIfLost(isAsync: boolean): void {
    if (this.first !== null && this.hasRejection && (isAsync || this.hasTimer)) throw this.first;
  }

  end(): void {
    if (this.first !== null) events.removeEventListener?.("unhandledrejection", this.rejected);
  }
}
