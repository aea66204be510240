/** The places of nodes and callers, and the assumed round trips between them. */

/** Amsterdam, Ashburn, Warsaw, Singapore, San Jose and Tokyo. */
export type Region = "weur" | "enam" | "eeur" | "apac" | "wnam" | "apac-ne";

/** The data centers of the callers: Paris, Chicago, Bangkok, Los Angeles, Seoul and São Paulo, as the platform describes them to a Worker. */
export const callers = {
  eu: { longitude: "2.35", latitude: "48.86" },
  us: { longitude: "-87.63", latitude: "41.88" },
  as: { longitude: "100.50", latitude: "13.76" },
  la: { longitude: "-118.24", latitude: "34.05" },
  seoul: { longitude: "126.98", latitude: "37.57" },
  sao: { longitude: "-46.63", latitude: "-23.55" },
} as const;

export type Place = keyof typeof callers;

/** The callers of a map. */
export function placesOf(map: MapName): readonly [Place, Place, Place] {
  return map === "C" ? ["la", "seoul", "sao"] : ["eu", "us", "as"];
}

/** The regions of n1, n2 and n3. A is that of wrangler.toml. */
export const maps = {
  A: ["weur", "enam", "eeur"],
  B: ["enam", "weur", "apac"],
  C: ["wnam", "enam", "apac-ne"],
} as const satisfies Record<string, readonly Region[]>;

export type MapName = keyof typeof maps;

/** By both names in alphabetical order. */
const roundTripsMs: Readonly<Record<string, number>> = {
  "eeur weur": 22,
  "enam weur": 84,
  "eeur enam": 106,
  "apac weur": 160,
  "apac enam": 220,
  "apac eeur": 176,
  "eu weur": 10,
  "eeur eu": 28,
  "enam eu": 80,
  "apac eu": 160,
  "enam us": 18,
  "us weur": 96,
  "eeur us": 116,
  "apac us": 200,
  "apac as": 26,
  "as weur": 180,
  "as eeur": 196,
  "as enam": 240,
  "enam wnam": 66,
  "apac-ne wnam": 106,
  "la wnam": 12,
  "seoul wnam": 134,
  "sao wnam": 176,
  "apac-ne enam": 156,
  "enam la": 62,
  "enam seoul": 186,
  "enam sao": 118,
  "apac-ne la": 110,
  "apac-ne seoul": 32,
  "apac-ne sao": 262,
};

export function roundTripMs(one: string, other: string): number {
  const found = one === other ? 0 : roundTripsMs[[one, other].toSorted().join(" ")];
  if (found === undefined) throw new Error(`the map has no route from ${one} to ${other}`);
  return found;
}

/** The round trips from a place to the nodes, the shortest first. */
export function distancesFrom(place: Place, map: MapName): readonly number[] {
  return maps[map].map((region) => roundTripMs(place, region)).toSorted((one, other) => one - other);
}
