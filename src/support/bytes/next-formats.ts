/**
 * The switch for formats that this release reads, and that only the next one may write.
 *
 * The previous release can't read them, so a group that has one can't be rolled back. Only tests and benchmarks turn the
 * writers on. The switch is a global symbol, so that it reaches a built package without being part of its interface.
 */

export const nextFormats = Symbol.for("durable-raft: next formats");

export function writesNextFormats(): boolean {
  return Reflect.get(globalThis, nextFormats) === true;
}
