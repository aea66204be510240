/**
 * Replaces the globals through which a user's code could see something else on each node, or in each run.
 *
 * The methods of replicated classes and the `apply` of state machines both run in such a world. Its globals are those
 * of the whole isolate, so the patch must end before the next event.
 */

import type { Chance } from "./chance.ts";
import type { Patcher } from "./global-patch.ts";
import { letClocksFollowNow } from "./other-clocks.ts";
import { isPoolOfRandomInt } from "./random-int.ts";

letClocksFollowNow();

/** Both are asked at each use. */
export interface World {
  timeMs(): number;
  /** @param isSecret whether the code may rely on it that the values can't be guessed */
  chance(isSecret: boolean): Chance;
}

/**
 * Lets the clocks show the world's time, and random values follow from its chance. It leaves `new Date()` alone, because
 * libraries recognize a date by the constructor that they have kept.
 */
export function patchTimeAndChance(patch: Patcher, world: World): void {
  const now = (): number => world.timeMs();
  patch.replaceFunction(Date, "now", now);
  patch.replaceFunction(performance, "now", now);
  patch.replaceFunction(Math, "random", () => world.chance(false).number());
  patch.replaceFunction(crypto, "randomUUID", () => world.chance(true).uuid());
  patch.replaceFunction(crypto, "getRandomValues", (view: ArrayBufferView | null) => {
    if (view === null || isPoolOfRandomInt(view)) return view;
    world.chance(true).draw(new Uint8Array(view.buffer, view.byteOffset, view.byteLength));
    return view;
  });
}

export type WayOut = "fetch" | "setInterval" | "scheduler" | "caches" | "WebSocket";

/**
 * Returns a function that closes the globals which reach the outside, or wait for it.
 *
 * @param refuse is called in place of a function, or for each member of an object
 */
export function closingWaysOut(refuse: (name: WayOut, isFunction: boolean) => unknown): (patch: Patcher) => void {
  const call = (name: WayOut) => (): unknown => refuse(name, true);
  const members = (name: WayOut): object => new Proxy({}, { get: () => refuse(name, false) });
  const objects = Object.entries({
    scheduler: members("scheduler"),
    caches: members("caches"),
    // Only connecting is refused. Code for accepted sockets needs the constants and the prototype.
    WebSocket: new Proxy(WebSocket, { construct: call("WebSocket") as () => object }),
  });
  return (patch) => {
    for (const name of ["fetch", "setInterval"] as const) patch.replaceFunction(globalThis, name, call(name));
    for (const [name, object] of objects) patch.replace(globalThis, name, object);
  };
}
