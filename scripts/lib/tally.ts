/** Writes and reads the last line of all checks: `N passed, N failed`. */

export interface Tally {
  readonly passed: number;
  readonly failed: number;
}

/** The exit code of a check that had nothing to compare, as in Automake. `.ci/run` names and counts such checks at its end. */
export const skippedExitCode = 77;

export function formatTally({ passed, failed }: Tally): string {
  return `${passed} passed, ${failed} failed`;
}

/**
 * Reads the last line of an output. If it has another format, the command was interrupted, which counts as one failure.
 */
export function parseTally(output: string): Tally {
  const match = /(?:^|\n)(\d+) passed, (\d+) failed\s*$/.exec(output);
  return match === null ? { passed: 0, failed: 1 } : { passed: Number(match[1]), failed: Number(match[2]) };
}

export function addTallies(...tallies: readonly Tally[]): Tally {
  return {
    passed: tallies.reduce((sum, tally) => sum + tally.passed, 0),
    failed: tallies.reduce((sum, tally) => sum + tally.failed, 0),
  };
}
