/** Draws the names that a programmer may pass by mistake. */

import * as fc from "fast-check";

const ofOtherCalls = ["dryRun", "only", "ifMatch", "prefix", "revision", "idempotencyKey", "readOnly", "ttl", "nx"];

/** Misspellings of the known names, and names that other calls or other stores have. */
export function unknownNames(known: readonly string[]): fc.Arbitrary<string> {
  const edits = [
    (name: string, at: number): string => name.slice(0, at) + name.slice(at + 1),
    (name: string, at: number): string => name.slice(0, at + 1) + name.slice(at),
    (name: string, at: number): string =>
      name.slice(0, at - 1) + name.charAt(at) + name.charAt(at - 1) + name.slice(at + 1),
  ];
  const misspelt = fc
    .tuple(fc.constantFrom(...known, "ifRevision"), fc.constantFrom(...edits), fc.nat())
    .map(([name, edit, at]) => edit(name, 1 + (at % (name.length - 1))));
  const plain = (name: string): string => name.replaceAll("_", "").toLowerCase();
  return fc
    .oneof(misspelt, fc.constantFrom(...ofOtherCalls))
    .filter((name) => !known.some((one) => plain(one) === plain(name)));
}
