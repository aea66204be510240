/**
 * Lists that build an element at each access, and keep none.
 *
 * A read of the store can return many thousand short items, and as objects they take about ten times their encoded
 * length. So the store's codec and queries keep them encoded, and wrap them in a list that looks like an array.
 */

const lazyLists = new WeakSet<readonly unknown[]>();

/**
 * Like `source.map(build)`, but `build` runs at each access, so the list also shows later changes of the source. The
 * result is a proxy, which everything but `structuredClone` accepts as an array.
 */
export function lazyList<Source, Element>(
  source: readonly Source[],
  build: (from: Source, at: number) => Element,
): readonly Element[] {
  function* elements(): Generator<Element, void> {
    let at = 0;
    for (const from of source) yield build(from, at++);
  }
  const get = (_: unknown, name: string | symbol): unknown => {
    if (name === Symbol.iterator) return elements;
    const at = typeof name === "string" ? Number(name) : Number.NaN;
    return at >= 0 && at < source.length ? build(source[at] as Source, at) : Reflect.get(source, name);
  };
  const list = new Proxy(source, { get }) as readonly unknown[];
  lazyLists.add(list);
  return list as readonly Element[];
}

export function isLazy(list: readonly unknown[]): boolean {
  return lazyLists.has(list);
}

/** Like `map`, but a lazy list stays lazy. */
export function mapList<Source, Element>(
  list: readonly Source[],
  build: (from: Source) => Element,
): readonly Element[] {
  return isLazy(list) ? lazyList(list, build) : list.map((from) => build(from));
}
