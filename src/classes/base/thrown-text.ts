/** Describes what the code of a class has thrown, which can be any value. */

import { isHuge } from "../../support/memory/size.ts";

/**
 * Unlike `String`, it never throws, even for an object without a prototype. Such an error would end each leader that
 * runs the code.
 */
export function thrownText(thrown: unknown): string {
  try {
    if (ArrayBuffer.isView(thrown) && isHuge(thrown)) return `An array of ${thrown.byteLength} bytes.`;
    return Array.isArray(thrown) && isHuge(thrown) ? `A list of ${thrown.length} values.` : String(thrown);
  } catch {
    return "The thrown value can't be converted to a string.";
  }
}
