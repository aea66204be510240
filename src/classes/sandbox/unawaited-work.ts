/**
 * Notices when work that a method does not await is cut short, because its writes would be missing without an error.
 *
 * Suppose that a method calls `void this.refresh()`, which awaits `fetch` and then writes. A method that may not wait
 * is refused that `fetch`, but no code awaits the error. The call would succeed without the write. So each `Run` has an
 * `UnawaitedWork`, which watches the refusals and `ctx.waitUntil`.
 *
 * Any other error that no code handles fails the call too, or half of that work would be committed.
 */

import type { DeferredCall } from "../base/gates.ts";
import { asyncHooks } from "../../support/platform/node-compat.ts";
import { maxIdleMicrotasks, quietMicrotasks, type Steps, WaitsForOutside } from "../base/steps.ts";
import { thrownText } from "../base/thrown-text.ts";
import { refusalIn } from "./deferred-calls.ts";

/**
 * After this many refusals in one call, the code seems to catch them in a loop. Timers with a delay are then real ones,
 * and `fetch` never settles.
 */
const maxRefusals = 100;
/** The events of the global scope. Node.js has none. */
const events = globalThis as Partial<Pick<EventTarget, "addEventListener" | "removeEventListener">>;
const rejectionEvents = ["unhandledrejection", "rejectionhandled"];

export class UnawaitedWork {
  private first: Error | null = null;
  private refusals = 0;
  /** The promises of `ctx.waitUntil` that have not settled. */
  private readonly open = new Set<Promise<unknown>>();
  /** The reasons of the rejections that no code has handled, by their promises. Null unless they are watched. */
  private rejections: Map<unknown, unknown> | null = null;
  private readonly deferred: readonly DeferredCall[];
  private readonly isOwnCode: () => boolean;

  /** @param isOwnCode whether the present async context is that of the run */
  constructor(deferred: readonly DeferredCall[], isOwnCode: () => boolean) {
    this.deferred = deferred;
    this.isOwnCode = isOwnCode;
  }

  /** A refusal that the run has met. */
  get refusal(): Error | null {
    return this.first ?? refusalIn(this.deferred) ?? null;
  }

  readonly refused = (error: Error): void => {
    this.first ??= error;
    this.refusals += 1;
  };

  /** Whether a loop seems to catch each refusal. It must neither keep the call open nor the next event from coming. */
  readonly isLooping = (): boolean => this.refusals >= maxRefusals;

  watchRejections(): void {
    this.rejections = new Map();
    for (const name of rejectionEvents) events.addEventListener?.(name, this.noteRejection);
  }

  /** Takes a promise of `ctx.waitUntil`. */
  add(promise: Promise<unknown>): void {
    this.open.add(promise);
    void promise.catch((error: unknown) => this.rejections?.set(promise, error)).then(() => this.open.delete(promise));
  }

  /** Waits for the promises of `ctx.waitUntil`, for as many microtasks as an awaited promise would get. */
  *settle(progress: () => number): Steps<void> {
    for (let idle = 0; this.open.size > 0 && idle < maxIdleMicrotasks;) {
      const before = progress();
      yield { progress };
      idle = progress() === before ? idle + quietMicrotasks : 0;
    }
  }

  throwIfOpen(): void {
    if (this.open.size === 0) return;
    throw new WaitsForOutside(
      "Work in ctx.waitUntil() can only await the storage. Call other services with this.after().",
    );
  }

  throwIfRejected(): void {
    for (const cause of this.rejections?.values() ?? []) {
      throw new Error(`Work that it does not await has failed, so await it or catch its error: ${thrownText(cause)}`, {
        cause,
      });
    }
  }

  end(): void {
    if (this.rejections === null) return;
    for (const name of rejectionEvents) events.removeEventListener?.(name, this.noteRejection);
  }

  /** Without an async context, a rejection of another object can't be told from one of this run, and counts too. */
  private readonly noteRejection = (event: Event): void => {
    const { type, promise } = event as PromiseRejectionEvent;
    if (type === "rejectionhandled") this.rejections?.delete(promise);
    else if (asyncHooks === undefined || this.isOwnCode()) {
      this.rejections?.set(promise, (event as PromiseRejectionEvent).reason);
    }
  };
}
