/** Estimates which nodes are near to a caller, before any of them has responded. */

import { isObject } from "../../protocol/json.ts";

/** Longitude and latitude. */
export type Location = readonly [number, number];

/** A data center in each region (Durable Objects docs, "Data location"). */
const regions: ReadonlyMap<string, Location> = new Map(
  Object.entries<Location>({
    wnam: [-119, 40],
    enam: [-77, 39],
    sam: [-47, -22],
    weur: [1, 49],
    eeur: [21, 51],
    apac: [104, 8],
    "apac-ne": [139, 36],
    "apac-se": [104, 1],
    oc: [150, -33],
    afr: [28, -27],
    me: [54, 25],
  }),
);

/** Reads the `cf` of a request. Null if it names no place. */
export function readLocation(cf: unknown): Location | null {
  const { longitude, latitude } = isObject(cf) ? cf : {};
  const place = [Number.parseFloat(String(longitude)), Number.parseFloat(String(latitude))] as const;
  return place.every(Number.isFinite) ? place : null;
}

/** Grows with the distance on the globe, from 0 to 1. A node without a known region counts as the farthest. */
export function remoteness([longitude, latitude]: Location, locationHint = ""): number {
  const region = regions.get(locationHint);
  if (region === undefined) return 1;
  const radians = Math.PI / 180;
  const half = (degrees: number): number => Math.sin((degrees * radians) / 2) ** 2;
  const along = Math.cos(latitude * radians) * Math.cos(region[1] * radians) * half(region[0] - longitude);
  return half(region[1] - latitude) + along;
}
