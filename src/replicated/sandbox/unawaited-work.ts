/**
 * Notices when work that a method does not await is cut short, because its writes would be missing without an error.
 *
 * Suppose that a method calls `void this.refresh()`, which awaits `fetch` and then writes. A method that may not wait
 * is refused that `fetch`, but no code awaits the error. The call would succeed without the write. So each `Run` has an
 * `UnawaitedWork`, which watches the refusals, the unhandled rejections and `ctx.waitUntil`.
 *
 * As in an ordinary Durable Object, an error in such work does not fail the call. An uncaught refusal of a timer does.
 * In an `async` method, so do a refused `fetch` and work of `ctx.waitUntil` that outlasts the call, unless the method
 * has called a binding. The `waitUntil` of `cloudflare:workers` hides all of these from the call.
 */

import type { DeferredCall } from "../base/gates.ts";
import { maxIdleMicrotasks, quietMicrotasks, type Steps, WaitsForOutside } from "../base/steps.ts";

/**
 * After this many refusals in one call, the code seems to catch them in a loop. Timers with a delay are then real ones,
 * and `fetch` never settles.
 */
const maxRefusals = 100;
/** The events of the global scope. Node.js has none. */
const events = globalThis as Partial<Pick<EventTarget, "addEventListener" | "removeEventListener">>;

export class UnawaitedWork {
  /** The first refusal of the run. */
  refusal: Error | null = null;
  hasRefusedTimer = false;
  private refusals = 0;
  /** The promises of `ctx.waitUntil` that have not settled. */
  private readonly open = new Set<Promise<unknown>>();
  private hasRejection = false;
  private readonly deferred: readonly DeferredCall[];

  constructor(deferred: readonly DeferredCall[]) {
    this.deferred = deferred;
  }

  readonly refused = (error: Error, isTimer: boolean): void => {
    if (this.refusal === null) events.addEventListener?.("unhandledrejection", this.rejected);
    this.refusal ??= error;
    this.refusals += 1;
    this.hasRefusedTimer ||= isTimer;
  };

  /** Whether a loop seems to catch each refusal. It must neither keep the call open nor the next event from coming. */
  readonly isLooping = (): boolean => this.refusals >= maxRefusals;

  /** Takes a promise of `ctx.waitUntil`. */
  add(promise: Promise<unknown>): void {
    this.open.add(promise);
    void promise.catch(this.rejected).then(() => this.open.delete(promise));
  }

  /** Waits for the promises of `ctx.waitUntil`, for as many microtasks as an awaited promise would get. */
  *settle(progress: () => number): Steps<void> {
    for (let idle = 0; this.isOpen && idle < maxIdleMicrotasks;) {
      const before = progress();
      yield { progress };
      idle = progress() === before ? idle + quietMicrotasks : 0;
    }
  }

  /** @param isAsync false for a method that has returned no promise, whose work may reach the outside after the call */
  throwIfCutShort(isAsync: boolean): void {
    if (this.refusal !== null && this.hasRejection && (isAsync || this.hasRefusedTimer)) throw this.refusal;
    if (!isAsync || !this.isOpen) return;
    throw new WaitsForOutside(
      "Work in ctx.waitUntil() can only await the storage and bindings. Call other services with this.after().",
    );
  }

  end(): void {
    if (this.refusal !== null) events.removeEventListener?.("unhandledrejection", this.rejected);
  }

  /** Work that waits for a binding can only go on after the call. */
  private get isOpen(): boolean {
    return this.open.size > 0 && this.deferred.length === 0;
  }

  /** Any rejection after a refusal counts, because a library can have replaced the refusal's error with its own. */
  private readonly rejected = (): void => {
    this.hasRejection ||= this.refusal !== null;
  };
}
