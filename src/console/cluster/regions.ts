/** The coordinates of the regions. */

/** Longitude and latitude of the regions (Durable Objects docs, "Data location"). */
export const regions: Readonly<Record<string, readonly [number, number]>> = {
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
};
