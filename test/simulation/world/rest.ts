/** Finds the objects that do not come to rest. */

import type { World } from "./world.ts";

const windowMs = 120_000;

/**
 * Lets a quarter of an hour pass, and returns the objects that did not rest for two minutes in its second half. A timer may wake
 * any object meanwhile.
 *
 * @param hasSockets whether an object's group has a live WebSocket, for which it checks briefly each minute that it is up to date
 */
export async function activeObjects(world: World, hasSockets = (_object: string) => false): Promise<string[]> {
  await world.sleep(420_000);
  const active = new Set(world.meters());
  for (let round = 0; round < 4; round += 1) {
    const before = [...active].map((meter) => ({ meter, requests: meter.requests, activeMs: meter.activeMs }));
    await world.sleep(windowMs);
    for (const { meter, requests, activeMs } of before) {
      const isAtRest = hasSockets(meter.object.name)
        ? meter.activeMs - activeMs < windowMs / 10
        : meter.activeMs === activeMs && meter.requests === requests;
      if (isAtRest) active.delete(meter);
    }
  }
  return [...active].map(({ object }) => object.name);
}
