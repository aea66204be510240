/** Collects the items of an async loop, because the project's `lib` has no `Array.fromAsync`. */

export async function collect<Item>(source: AsyncIterable<Item>): Promise<Item[]> {
  const items: Item[] = [];
  for await (const item of source) items.push(item);
  return items;
}
