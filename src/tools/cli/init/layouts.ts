/** Chooses the regions of a project's nodes, and says what to expect of them. */

import { type Layout, presets, spareRegionsOf } from "../../config/defaults.ts";
import { isRegion, type Region, regions, roundTripMs } from "../../emulator/network/rules.ts";
import { CliError, exitCode } from "../exit.ts";

/** Reads the name of a preset, or a list of regions. */
export function parseLayout(text: string): Layout {
  if (Object.hasOwn(presets, text)) return presets[text as keyof typeof presets];
  const listed = text.split(",").map((region) => region.trim());
  if (!listed.every(isRegion)) {
    const hint = `The presets are ${Object.keys(presets).join(", ")}. The regions are ${regions.join(", ")}.`;
    const unknown = JSON.stringify(listed.find((region) => !isRegion(region)));
    throw new CliError(`${unknown} is neither a preset nor a region.`, exitCode.usage, hint);
  }
  if (listed.length % 2 === 1 && listed.length <= 9) return { regions: listed };
  const hint = "An even number of nodes survives no more losses than one node fewer.";
  throw new CliError(`List 1, 3, 5, 7 or 9 regions, not ${listed.length}.`, exitCode.usage, hint);
}

/** The round trip from the leader to its nearest majority, which each write waits for. Any node can become the leader. */
export function describeLatency({ regions: voters }: Layout): string {
  const peersNeeded = Math.floor(voters.length / 2);
  const times = voters.map((leader, position) => {
    const peers = voters.filter((_, other) => other !== position);
    return peers.map((peer) => roundTripMs(leader, peer)).toSorted((one, other) => one - other)[peersNeeded - 1] ?? 0;
  });
  const [minMs, maxMs] = [Math.min(...times), Math.max(...times)].map((timeMs) => Math.round(timeMs / 5) * 5);
  return minMs === maxMs ? `${minMs} ms` : `${minMs} to ${maxMs} ms`;
}

/**
 * Describes how many nodes or regions a group can lose and still have a majority, and names one loss that it does not
 * survive.
 */
export function describeTolerance({ regions: voters }: Layout): string {
  const spare = Math.floor((voters.length - 1) / 2);
  if (spare === 0) return "no loss";
  const sizeOf = (region: Region): number => voters.filter((voter) => voter === region).length;
  const largestFirst = [...new Set(voters)].toSorted((one, other) => sizeOf(other) - sizeOf(one));
  const nodesIn = (count: number): number =>
    largestFirst.slice(0, count).reduce((sum, region) => sum + sizeOf(region), 0);
  const lost = largestFirst.findIndex((_, position) => nodesIn(position + 1) > spare);
  const any = (count: number, noun: string): string => (count === 1 ? `any ${noun}` : `any ${count} ${noun}s`);
  if (lost === 0) return `the loss of ${any(spare, "node")}, but not of ${largestFirst[0]}`;
  const [vital] = [...byContinent(voters)].find(([, inside]) => inside.length > spare) ?? [];
  return `the loss of ${any(lost, "region")}, but not of ${vital === undefined ? `${spare + 1} nodes` : `all of ${vital}`}`;
}

/** Cloudflare has no objects in `sam`, `afr` and `me`, and creates them in a region nearby. */
const continents: Readonly<Record<Region, string>> = {
  wnam: "North America",
  enam: "North America",
  weur: "Europe",
  eeur: "Europe",
  apac: "Asia",
  "apac-ne": "Asia",
  "apac-se": "Asia",
  oc: "Oceania",
  sam: "a region near South America",
  afr: "a region near Africa",
  me: "a region near the Middle East",
};

function byContinent(places: readonly Region[]): Map<string, Region[]> {
  return new Map(
    places.map((one) => [continents[one], places.filter((other) => continents[other] === continents[one])]),
  );
}

/** Such as "Europe (weur, eeur) and North America (enam)". */
export function describeRegions(places: readonly Region[]): string {
  return new Intl.ListFormat("en").format(
    [...byContinent(places)].map(([name, inside]) => `${name} (${inside.join(", ")})`),
  );
}

export function describeLayout(layout: Layout): string {
  const spares = spareRegionsOf(layout);
  const repair = spares.length === 0 ? "" : ` A repair may copy it to ${describeRegions(spares)}.`;
  const reach =
    layout.jurisdiction === undefined ? repair : ` It stays inside the jurisdiction ${layout.jurisdiction}.`;
  return `The data is stored in ${describeRegions(layout.regions)}.${reach}
A write waits about ${describeLatency(layout)} for a majority. A group survives ${describeTolerance(layout)}.`;
}
