/**
 * Estimates the memory of the arguments of a call.
 *
 * A call over RPC, through the binding or to a replicated object, brings JavaScript values instead of a body with a
 * length. Their memory can be far more than their encoded length, for example in a list of empty objects. So `measure`
 * walks through an argument, and estimates both. The walk stops at the limits in `maxArgument`, so a huge argument
 * can't block the isolate.
 */

/** The bytes that are counted for each value or member, without its content. */
const valueBytes = 16;
/** An empty object or list in the heap, with the reference to it. */
export const objectBytes = 64;
/**
 * An empty array of bytes in the heap, with the reference to it. A string counts the same, because it is encoded into
 * such an array.
 */
const arrayBytes = 100;

/**
 * If RPC builds an object with a numeric name such as "1000", V8 allocates a list of that length for it. It uses a hash
 * table instead if the numbers are larger than these.
 */
const numbered = { bytesEach: 12, maxFirst: 1024, maxLast: 5000 } as const;

/** The memory of the list that V8 allocates for an object whose numeric names range from `first` to `last`. */
export function numberedListBytes(first: number, last: number): number {
  return first <= numbered.maxFirst ? numbered.bytesEach * Math.min(last, numbered.maxLast) : 0;
}

/** The limits of one argument, which are more than any valid command has. RPC sends at most 32 MiB. */
export const maxArgument = { bytes: 40 * 1024 * 1024, values: 1_000_000, levels: 1000 } as const;

export interface Size {
  /** About its length when it is encoded. */
  readonly bytes: number;
  /**
   * The memory that the argument's objects take beside their content. It can be a thousand times the size of the
   * content.
   */
  readonly shapeBytes: number;
  /** Whether the count has ended at a limit. */
  readonly isExcessive: boolean;
}

/**
 * Estimates the size of an argument. An object that is referenced several times counts each time, as in a copy or in
 * JSON, but a cycle is not followed. The holes of a list count too.
 */
export function measure(argument: unknown, maxBytes: number = maxArgument.bytes): Size {
  const size = { bytes: 0, shapeBytes: 0 };
  const [outer, buffers] = [new Set<object>(), new Set<ArrayBufferLike>()];
  let values = 0;
  const isOver = (): boolean => size.bytes > maxBytes || values > maxArgument.values || outer.size > maxArgument.levels;
  const add = (value: unknown, part: keyof typeof size): void => {
    const length = contentLength(value);
    values += valuesIn(value);
    size[part] += valueBytes + (length ?? 0);
    size.shapeBytes += valueBytes + (length === undefined ? 0 : arrayBytes);
    // RPC sends the whole buffer of a view.
    if (ArrayBuffer.isView(value) && value.buffer.byteLength > value.byteLength) buffers.add(value.buffer);
    if (isOver()) return;
    if (length !== undefined || typeof value !== "object" || value === null || outer.has(value)) return;
    const isCollection = Array.isArray(value) || value instanceof Map || value instanceof Set;
    const names = isCollection ? [] : Object.keys(value);
    for (const name of names) size[part] += name.length;
    size.shapeBytes += objectBytes + namesBytes(names);
    outer.add(value);
    for (const member of isCollection ? value : Object.values(value)) {
      add(member, part);
      if (isOver()) return;
    }
    for (const member of hiddenIn(value)) if (!isOver()) add(member, "shapeBytes");
    if (isOver()) return;
    outer.delete(value);
  };
  add(argument, "bytes");
  for (const { byteLength } of buffers) size.shapeBytes += byteLength;
  return { ...size, isExcessive: isOver() };
}

/** What RPC copies although no JSON shows it, such as the `input` of a match or the `cause` of an error. */
function hiddenIn(value: object): readonly unknown[] {
  if (value instanceof Error) return [value.message, value.stack, value.cause];
  if (value instanceof RegExp) return [value.source];
  // Named members follow the items, and `reduce` skips holes.
  return Array.isArray(value) ? Object.values(value).slice(value.reduce<number>((items) => items + 1, 0)) : [];
}

/**
 * How much a value counts towards `maxArgument.values`. Each character of a `String` object is a member, and the time
 * to convert a bigint grows faster than the number of its digits.
 */
function valuesIn(value: unknown): number {
  if (typeof value === "bigint") return Math.ceil((value.toString(16).length / 32) ** 2);
  // oxlint-disable-next-line unicorn/no-instanceof-builtins -- RPC passes such objects on
  return value instanceof String ? value.length + 1 : 1;
}

/** Undefined for a value that is neither text nor bytes. */
export function contentLength(value: unknown): number | undefined {
  if (typeof value === "string") return value.length;
  return value instanceof ArrayBuffer || ArrayBuffer.isView(value) ? value.byteLength : undefined;
}

/** Whether a value is far too large for metadata or a name. Its text could fill the heap, so check this first. */
export function isHuge(value: unknown): boolean {
  return measure(value, 256 * 1024).isExcessive;
}

/**
 * The memory for the names of an object's members. Each name can add a hidden class in V8. `Object.keys` lists the
 * numeric names first, in ascending order.
 */
function namesBytes(names: readonly string[]): number {
  const last = names.findLast((name) => /^\d+$/.test(name));
  return objectBytes * names.length + (last === undefined ? 0 : numberedListBytes(Number(names[0]), Number(last)));
}
