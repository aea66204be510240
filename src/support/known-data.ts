/** Decides whether an isolate may remember what it has learned about stored data. */

import { BoundedMap } from "./bounded-map.ts";

/**
 * In Cloudflare's vitest plugin, `reset()` empties all objects without notifying the isolate, so a test would see the data of the
 * previous one. Each cache of stored data asks this function. Leaders and members are only hints, which the nodes correct.
 * Registrations of groups and names stay remembered: they run in the background, so a repeated one could write after the reset.
 *
 * Vitest documents the variable. The plugin sets neither `VITEST` nor `NODE_ENV` (2027-01).
 */
export function mayRememberData(): boolean {
  const { process, navigator } = globalThis as {
    process?: { env?: Record<string, unknown> };
    navigator?: { userAgent: string };
  };
  return navigator?.userAgent !== "Cloudflare-Workers" || process?.env?.["VITEST_POOL_ID"] === undefined;
}

/** A cache that stays empty where the isolate may not remember data. */
export class KnownData<Key, Value> extends BoundedMap<Key, Value> {
  override set(key: Key, value: Value): this {
    return mayRememberData() ? super.set(key, value) : this;
  }
}
