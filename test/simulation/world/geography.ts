/** Where the objects, isolates and clients of a world are, and how far apart. */

import {
  type Region as AnyRegion,
  roundTripMs as betweenRegionsMs,
} from "../../../src/tools/emulator/network/rules.ts";
import { type MapName, maps, type Region, roundTripMs } from "./map.ts";

const withinRegionMs = 8;

/**
 * An object is named `group/node`, and an isolate or a client `place.name`. On a map, the id of a node decides its region. Without
 * one, an object is where its first call puts it. The place of a Worker is then `@region`, so that it outlasts the faults of the objects.
 */
export class Geography {
  /** By node. */
  readonly regions: Map<string, Region>;
  /** Without a map, the region of each object: the hint of its first call, or else the region of that caller. */
  readonly homes = new Map<string, string>();
  private readonly map: MapName | null;

  constructor(map: MapName | null) {
    this.map = map;
    this.regions = new Map(maps[map ?? "A"].map((region, at) => [`n${at + 1}`, region]));
  }

  called(from: string, name: string, hint: string | undefined): void {
    if (this.map === null && !this.homes.has(name)) this.homes.set(name, hint ?? this.regionOf(from));
  }

  placeOf(name: string): string {
    const slash = name.indexOf("/");
    if (slash < 0) return name.slice(0, name.indexOf("."));
    return this.homes.get(name) ?? this.regions.get(name.slice(slash + 1)) ?? maps[this.map ?? "A"][0];
  }

  /** The round trip between two objects, isolates or clients. */
  routeMs(from: string, to: string): number {
    if (this.map !== null) return roundTripMs(this.placeOf(from), this.placeOf(to));
    const [here, there] = [this.regionOf(from), this.regionOf(to)];
    if (here !== there) return betweenRegionsMs(here, there);
    return from.includes("/") || to.includes("/") ? withinRegionMs : 0;
  }

  private regionOf(name: string): AnyRegion {
    return this.placeOf(name).replace("@", "") as AnyRegion;
  }
}
