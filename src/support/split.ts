/** Divides lists into parts of a limited length or size. */

/** Only the last part may have fewer than `maxItems`. */
export function splitByCount<Item>(items: readonly Item[], maxItems: number): Item[][] {
  return splitBySize(items, 0, () => 0, maxItems);
}

/** An item that is larger than `maxSize` gets a part of its own. */
export function splitBySize<Item>(
  items: readonly Item[],
  maxSize: number,
  sizeOf: (item: Item) => number,
  maxItems = Number.POSITIVE_INFINITY,
): Item[][] {
  const parts: Item[][] = [];
  let size = 0;
  for (const item of items) {
    size += sizeOf(item);
    const last = parts.at(-1);
    if (last !== undefined && size <= maxSize && last.length < maxItems) {
      last.push(item);
    } else {
      parts.push([item]);
      size = sizeOf(item);
    }
  }
  return parts;
}
