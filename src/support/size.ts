/** Estimates the memory of the arguments of a call. */

/** An object, or a member of one, without its content. */
const valueBytes = 16;
/** An empty object or list in the heap, with the reference to it. */
export const objectBytes = 64;
/** The same for a text or an array of bytes, which each become such an array. */
const arrayBytes = 100;

/** V8 gives an object with a field such as "1000" a list of that length, if RPC builds it. With larger numbers it uses a table. */
const numbered = { bytesEach: 12, maxFirst: 1024, maxLast: 5000 } as const;

/** What an object takes for the least and the greatest number among its names. */
export function numberedListBytes(first: number, last: number): number {
  return first <= numbered.maxFirst ? numbered.bytesEach * Math.min(last, numbered.maxLast) : 0;
}

/** About its length when it is encoded. */
export function sizeOf(argument: unknown): number {
  return measure(argument).bytes;
}

/** `shapeBytes` is what its objects take beside their content, which can be a thousand times that. Arguments can have cycles. */
export function measure(argument: unknown): { readonly bytes: number; readonly shapeBytes: number } {
  let [bytes, shapeBytes] = [0, 0];
  const objects = new Set<object>();
  const add = (value: unknown): void => {
    bytes += valueBytes;
    shapeBytes += valueBytes;
    if (typeof value === "string" || value instanceof ArrayBuffer || ArrayBuffer.isView(value)) {
      bytes += typeof value === "string" ? value.length : value.byteLength;
      shapeBytes += arrayBytes;
      // RPC sends the whole buffer of a view.
      if (ArrayBuffer.isView(value) && value.buffer.byteLength > value.byteLength) objects.add(value.buffer);
    } else if (typeof value === "object" && value !== null) objects.add(value);
  };
  add(argument);
  for (const object of objects) {
    const names = Array.isArray(object) ? [] : Object.keys(object);
    for (const name of names) bytes += name.length;
    shapeBytes += object instanceof ArrayBuffer ? object.byteLength : objectBytes + namesBytes(names);
    for (const value of object instanceof Map || object instanceof Set ? object : Object.values(object)) add(value);
  }
  return { bytes, shapeBytes };
}

/** Each name can add a hidden class. Numbers come first, in their order. */
function namesBytes(names: readonly string[]): number {
  const last = names.findLast((name) => /^\d+$/.test(name));
  return objectBytes * names.length + (last === undefined ? 0 : numberedListBytes(Number(names[0]), Number(last)));
}
