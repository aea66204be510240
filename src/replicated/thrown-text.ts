/** Describes what the code of a class has thrown, which can be any value. */

/** Never throws, as `String` does for an object without a prototype. That would end each leader that runs the code. */
export function thrownText(thrown: unknown): string {
  try {
    return String(thrown);
  } catch {
    return "The thrown value can't be converted to a string.";
  }
}
