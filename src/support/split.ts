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
  return [...partsBySize(items, maxSize, sizeOf, maxItems)];
}

/** The same, one part at a time. */
export function* partsBySize<Item>(
  items: Iterable<Item>,
  maxSize: number,
  sizeOf: (item: Item) => number,
  maxItems: number,
): Generator<Item[], void> {
  let [part, size]: [Item[], number] = [[], 0];
  for (const item of items) {
    const itemSize = sizeOf(item);
    if (part.length > 0 && (size + itemSize > maxSize || part.length >= maxItems)) {
      yield part;
      [part, size] = [[], 0];
    }
    part.push(item);
    size += itemSize;
  }
  if (part.length > 0) yield part;
}
