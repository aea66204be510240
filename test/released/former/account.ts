/** Sorts the failures of a release's tests and programs into those with an acceptable reason, and the others. */

export type Difference = {
  /** Matches the line of a failure: its file, its title and the first line of its message. */
  readonly failure: RegExp;
} & (
  | {
      /** The wrong result that the change corrects. */
      readonly corrects: { readonly input: string; readonly gave: string; readonly wrongBecause: string };
      /** Words of the upgrade step that names the change and its cure. */
      readonly step: string;
    }
  | {
      /** For a change that corrects nothing and has been released: why both behaviours can't work at once. The newer one stays. */
      readonly conflict: string;
      readonly step: string;
    }
  | {
      /** For a test that depends on more than a release promises: what that is. */
      readonly unpromised: string;
    }
);

/** By the last release before the change, from the oldest to the newest. */
export type Differences = Readonly<Record<string, readonly Difference[]>>;

/**
 * Returns the differences that a release may have: those of the changes after it. No release has yet promised a change after the
 * newest one, so a conflict does not count there.
 *
 * @param releases from the oldest to the newest
 */
export function differencesOf(release: string, releases: readonly string[], all: Differences): Difference[] {
  const at = releases.findIndex((commit) => release.startsWith(commit));
  return releases
    .slice(at)
    .flatMap((commit) => (all[commit] ?? []).filter((one) => commit !== releases.at(-1) || !("conflict" in one)));
}

/** @param steps the text of the upgrade steps. A change that is missing there stays open. */
export function account(
  failures: readonly string[],
  differences: readonly Difference[],
  steps: string,
): { readonly explained: string[]; readonly open: string[] } {
  const [explained, open]: [string[], string[]] = [[], []];
  const text = steps.replaceAll(/\s+/g, " ");
  for (const line of failures) {
    const known = differences.find(({ failure }) => failure.test(line));
    if (known === undefined) open.push(line);
    else if ("unpromised" in known || text.includes(known.step)) explained.push(`${line}\n  ${reasonOf(known)}`);
    else open.push(`${line}\n  The upgrade steps do not say: ${known.step}`);
  }
  return { explained, open };
}

function reasonOf(known: Difference): string {
  if ("unpromised" in known) return `Not promised: ${known.unpromised}`;
  const step = `\n  In the upgrade steps: ${known.step}`;
  if ("conflict" in known) return `Two releases disagree, and the newer one wins: ${known.conflict}${step}`;
  const { input, gave, wrongBecause } = known.corrects;
  return `Corrected: ${input}\n    It gave: ${gave}\n    That is wrong: ${wrongBecause}${step}`;
}
