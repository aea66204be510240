/** Reads the window of a rate limit. */

import type { LimitCommand, LimitCount, LimitWindow } from "../../model/model.ts";
import { keysBetween, rangeOperation, stampOf } from "../../model/operations.ts";
import { costOf, keysOfWindow, usesIn, windowKey } from "../../model/rate-window.ts";
import type { StoreClient } from "../store.ts";
import type { SeenWindow } from "./full-windows.ts";

/** The outcome of a call, and its window afterwards. */
export type Counted = LimitCount & SeenWindow & { readonly revision?: number };

/** @param revision selects the uses of an earlier revision that still count now */
export async function readWindow(store: StoreClient, window: LimitWindow, revision = 0): Promise<SeenWindow> {
  // Even a fixed window, which is one key, is read as a span. A read of a single key would ask every voter, whereas a
  // span goes only to the leader, which has to supply the time anyway.
  const span = window.sliding ? keysOfWindow(window) : keysBetween(windowKey(window), windowKey(window, "\0"));
  const stamped = window.sliding && { withUpdates: true, inClusterTime: true };
  const [{ range, position }, times] = await Promise.all([
    store.query("range", { ...rangeOperation({ ...span, revision }), ...stamped }),
    store.query("times", { kind: "times", first: 0, limit: 0 }),
  ]);
  const { items } = range;
  // The keys may have been read later than the time.
  const nowMs = items.reduce((latestMs, { update }) => Math.max(latestMs, update ? stampOf(update) : 0), times.nowMs);
  const rows = items.map((item) => ({ ...item, writtenMs: item.update ? stampOf(item.update) : nowMs }));
  return { uses: usesIn(window, rows, nowMs), position };
}

/** Whether the window has room for a `take`, or a use for a `refund`. */
export function fitsInto({ uses }: SeenWindow, { action, cost, max }: LimitCommand): boolean {
  return action === "take" ? costOf(uses) + cost <= max : costOf(uses) > 0;
}
