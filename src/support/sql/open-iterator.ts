/**
 * Iterators that behave like those of the platform's storage.
 *
 * A class can take the first rows of a cursor or a list, leave its loop, and read on later. A generator would be closed
 * by then, so the library's own cursors and lists use this iterator.
 */

/** `Iterator.prototype`, which has methods such as `take`. */
const helpers = Object.getPrototypeOf(Object.getPrototypeOf([].values())) as object;

/**
 * Unlike a generator it has no `return`, so it goes on after `break`, `take` or destructuring.
 *
 * @param read returns undefined at the end
 */
export function openIterator<Item>(read: () => Item | undefined): IterableIterator<Item> {
  const iterator = Object.create(helpers) as IterableIterator<Item>;
  iterator.next = () => {
    const value = read();
    return value === undefined ? { done: true, value: undefined } : { done: false, value };
  };
  return iterator;
}
