/** Estimates the memory of the arguments of a call. */

/** An object, or a member of one, without its content. */
const valueBytes = 16;

/** Arguments can have cycles. */
export function sizeOf(argument: unknown): number {
  let bytes = 0;
  const objects = new Set<object>();
  const add = (value: unknown): void => {
    bytes += valueBytes;
    if (typeof value === "string") bytes += value.length;
    else if (value instanceof ArrayBuffer || ArrayBuffer.isView(value)) bytes += value.byteLength;
    else if (typeof value === "object" && value !== null) objects.add(value);
  };
  add(argument);
  for (const object of objects) {
    if (!Array.isArray(object)) for (const name of Object.keys(object)) bytes += name.length;
    for (const value of object instanceof Map || object instanceof Set ? object : Object.values(object)) add(value);
  }
  return bytes;
}
