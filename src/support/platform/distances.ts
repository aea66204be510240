/**
 * Estimates the distances between callers and nodes from their places on the globe.
 *
 * A caller's place comes from the `cf` of its request, and a node's from its location hint.
 */

/** Longitude and latitude. */
export type Location = readonly [number, number];

/** A data center in each region (Durable Objects docs, "Data location"). */
export const regionLocations = {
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
} as const;

const regions: ReadonlyMap<string, Location> = new Map(Object.entries(regionLocations));

/** Reads the `cf` of a request. Null if it names no place. */
export function readLocation(cf: unknown): Location | null {
  const { longitude, latitude } = (cf ?? {}) as Readonly<Record<string, unknown>>;
  const place = [Number.parseFloat(String(longitude)), Number.parseFloat(String(latitude))] as const;
  return place.every(Number.isFinite) ? place : null;
}

/**
 * Encodes a caller's place for `internalHeader.from`. It rounds to whole degrees, which reveal no more about the caller
 * than its data center does.
 */
export function encodeLocation([longitude, latitude]: Location): string {
  return `${Math.round(longitude)},${Math.round(latitude)}`;
}

export function decodeLocation(header: string): Location | null {
  const [longitude, latitude] = header.split(",");
  return readLocation({ longitude, latitude });
}

/** Undefined for an unknown region. */
export function locationOf(locationHint = ""): Location | undefined {
  return regions.get(locationHint);
}

/** The region that is nearest to an `internalHeader.from`. Empty for an unknown place. */
export function regionOf(header: string | null): string {
  const place = decodeLocation(header ?? "");
  if (place === null) return "";
  return [...regions].reduce((best, next) =>
    remoteness(place, next[1]) < remoteness(place, best[1]) ? next : best,
  )[0];
}

/** Grows with the distance on the globe, from 0 to 1. An unknown place counts as the farthest. */
export function remoteness([longitude, latitude]: Location, other: Location | undefined): number {
  if (other === undefined) return 1;
  const radians = Math.PI / 180;
  const half = (degrees: number): number => Math.sin((degrees * radians) / 2) ** 2;
  const along = Math.cos(latitude * radians) * Math.cos(other[1] * radians) * half(other[0] - longitude);
  return Math.min(1, half(other[1] - latitude) + along);
}

const earthDiameterKm = 12_742;
/** A linear fit of the round trips that were measured between regions (docs/internals/testing-network.md). */
const [baseMs, msPerKm] = [4, 0.0175];

export function estimateRoundTripMs(one: Location, other: Location): number {
  return baseMs + msPerKm * earthDiameterKm * Math.asin(Math.sqrt(remoteness(one, other)));
}
