/** Reads whether `npm test -- --long` runs the tests at full length. */

/** `npm test` alone runs a share of the tests that take long. */
export const isLong = process.env["DURABLE_RAFT_TESTS"] === "long";

/** Returns the seeds from 1 on: all in a long run, otherwise a share. */
export function seeds(counts: Parameters<typeof extent>[0]): number[] {
  return Array.from({ length: extent(counts) }, (_, at) => at + 1);
}

/** Returns the number of samples, seeds or runs: all in a long run, otherwise a share. */
export function extent({ share, all }: { readonly share: number; readonly all: number }): number {
  return isLong ? all : share;
}
