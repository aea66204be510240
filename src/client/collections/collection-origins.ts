/** Finds the parts of an updated value that its function has left untouched, with their stored JSON. */

import { fieldAt, isEqual, isRecord, lossyText, type Path } from "./collection-paths.ts";

/** A part of the value before the update: what the schema read, and the JSON that it read. Empty for a new part. */
type Origin = readonly [read?: unknown, stored?: unknown];

export interface Untouched {
  /** Its place in the schema's new output. */
  readonly path: Path;
  readonly read: unknown;
  readonly stored: unknown;
  /** What can still be kept if the whole can't. */
  parts(): Untouched[];
}

export class Origins {
  /** By the objects and arrays that the function gets, so that they are recognized wherever it puts them. */
  readonly #known = new Map<unknown, Origin>();

  /** Call it before the function runs. `given` is the function's own copy of `read`. */
  note(given: unknown, read: unknown, stored: unknown): void {
    if (!isRecord(given) && !Array.isArray(given)) return;
    this.#known.set(given, [read, stored]);
    const inputs = inputsOf(read, stored);
    for (const [name, part] of Object.entries(given)) this.note(part, fieldAt(read, [name]), fieldAt(inputs, [name]));
  }

  /**
   * A stored field that the schema strips is undefined before and after the function, and so is untouched too.
   *
   * @param output what the schema has made of `next`, the function's result
   */
  untouched(output: unknown, next: unknown, [read, stored]: Origin, path: Path = []): Untouched[] {
    const parts = (): Untouched[] => {
      if (Array.isArray(output) && Array.isArray(next)) {
        const elements = inputsOf(output, next) as unknown[];
        const origins = this.#ofElements(elements, read, stored);
        return output.flatMap((one, at) => this.untouched(one, elements[at], origins[at] ?? [], [...path, at]));
      }
      if (!isRecord(output)) return [];
      return Object.keys({ ...(isRecord(read) && isRecord(stored) && stored), ...output }).flatMap((name) => {
        const [made, given, old, json] = [output, next, read, stored].map((owner) => fieldAt(owner, [name]));
        const isStripped = made === undefined && old === undefined;
        const isOther = !isEqual(idOf(given) ?? idOf(old), idOf(old) ?? idOf(given));
        const origin = this.#known.get(given) ?? (isOther ? [] : [old, json]);
        return this.untouched(made, isStripped ? undefined : given, origin, [...path, name]);
      });
    };
    // The whole value is written in any case, so its missing fields get their defaults.
    const isWhole = path.length === 0 && isRecord(stored) && isRecord(output);
    if (stored === undefined || isWhole || !isEqual(next, read)) return parts();
    // The fallback of an enclosing object may have hidden this part. If the change repairs that object, it reads as it is stored.
    return [{ path, read: next, stored, parts: () => [{ path, read: stored, stored, parts }] }];
  }

  /** An element is recognized as the same object, or else by its content, or else by its `id`. No two have the same origin. */
  #ofElements(elements: readonly unknown[], read: unknown, stored: unknown): (Origin | undefined)[] {
    const before: readonly unknown[] = Array.isArray(read) ? read : [];
    const inputs = inputsOf(before, stored);
    const taken = new Set<unknown>();
    const origins = elements.map((element) => {
      const origin = this.#known.get(element);
      if (origin === undefined || taken.has(origin[0])) return undefined;
      taken.add(origin[0]);
      return origin;
    });
    const free = before.map((one) => !taken.has(one));
    const marks: ((element: unknown, at: number) => unknown)[] = [
      // Several stored values can read as one fallback. Only their places tell them apart.
      (one, at) => (isRecord(one) || elements.length !== before.length ? undefined : [one, at]),
      (one) => [one],
      idOf,
    ];
    for (const markOf of marks) {
      const pairs = pair(
        elements.map((one, at) => (origins[at] ? undefined : markOf(one, at))),
        before.map((one, at) => (free[at] === true ? markOf(one, at) : undefined)),
      );
      for (const [at, old] of pairs.entries()) {
        if (old !== undefined) [origins[at], free[old]] = [[before[old], fieldAt(inputs, [old])], false];
      }
    }
    return origins;
  }
}

function idOf(value: unknown): unknown {
  return fieldAt(value, ["id"]) ?? undefined;
}

/**
 * A schema may sort or filter an array. For arrays, this returns the input of each element of the output, by the fields that
 * the schema passes through. Any other input is returned as it is.
 */
function inputsOf(output: unknown, input: unknown): unknown {
  if (!Array.isArray(output)) return input;
  if (!Array.isArray(input) || input.length < output.length) return [];
  const pairBy = (paths: readonly Path[]) => {
    const markOf = (element: unknown): unknown => paths.map((path) => fieldAt(element, path));
    return pair(output.map(markOf), input.map(markOf));
  };
  const paths = isRecord(output[0]) ? Object.keys(output[0]).map((name) => [name]) : [[]];
  return pairBy(paths.filter((path) => !pairBy([path]).includes(undefined))).map((at): unknown => input[at ?? -1]);
}

/**
 * For each mark, the index of an equal one among the others. Equal marks pair up in their order. If fewer of them are left than
 * there were, it is unknown which ones, so they get no index. Neither does an undefined mark.
 */
function pair(marks: readonly unknown[], others: readonly unknown[]): (number | undefined)[] {
  const [indexes, otherIndexes] = [indexesOf(marks), indexesOf(others)];
  const pairs = marks.map((): number | undefined => undefined);
  for (const [text, own] of indexes) {
    const found = otherIndexes.get(text) ?? [];
    if (found.length <= own.length) for (const [rank, at] of own.entries()) pairs[at] = found[rank];
  }
  return pairs;
}

function indexesOf(marks: readonly unknown[]): Map<string, number[]> {
  const indexes = new Map<string, number[]>();
  for (const [at, mark] of marks.entries()) {
    const text = lossyText(mark);
    if (mark !== undefined && indexes.get(text)?.push(at) === undefined) indexes.set(text, [at]);
  }
  return indexes;
}
