/**
 * Gives internal names in a release's tests the spelling that they have today.
 *
 * A test of a public surface may import an internal constant, or build its fake node from an internal interface. After a rename it
 * would fail as a whole, and an entry in `differences.ts` would excuse every break that it could find. No name here was ever public.
 */

const renames: readonly (readonly [files: RegExp, former: RegExp, now: string])[] = [
  [/^test\/cli\//, /\bsentenceOf\b/g, "messageOf"],
  [/^test\/cli\/grpc\//, /\bmaxTurnMs\b/g, "maxSlotMs"],
  [/^test\/etcd\//, /\bmaxHeldBytes\b/g, "maxBufferedBytes"],
  [/^test\/replicated\/class-node\.ts$/, /\bmistake:/g, "validationError:"],
  [/^test\/replicated\/remembered\.test\.ts$/, /\binTurn\b/g, "inSection"],
  [/^test\/replicated\/simulation\/waiting\/mutants\.ts$/, /\binTurn\b/g, "inSegment"],
  [/^test\/replicated\/simulation\/waiting\/mutants\.ts$/, /\bheld\b/g, "gated"],
];

/** @param file the path of `text` in the project */
export function followRenames(file: string, text: string): string {
  return renames.reduce((now, [files, former, name]) => (files.test(file) ? now.replaceAll(former, name) : now), text);
}
