/** Finds what putting a folder back would change, and changes no more than that. */

import { plural } from "../../../support/format.ts";
import type { Session } from "../session.ts";
import type { Work } from "../work.ts";
import { bytesOfName, nameOf, shownName } from "./names.ts";
import { hasPath } from "./store.ts";
import { isConflict } from "./version.ts";

export interface PastFolder {
  readonly prefix: string;
  readonly revision: number;
}

/** A key that the folder had, and that has been changed or deleted since. */
export interface Difference {
  readonly name: string;
  readonly hadTtl: boolean;
  /** The revision of its present version. Null if it was deleted. */
  readonly modRevision: number | null;
}

/**
 * Each conditional write is a revision of its own, and many of those could compact the revision that they read. More
 * keys are replaced by a copy, which guards against that, but has no conditions.
 */
const maxConditional = 100;

export function isConditional(existing: readonly Difference[]): boolean {
  return existing.length <= maxConditional && existing.every(({ name }) => hasPath(name));
}

export async function readDifferences(
  { client }: Session,
  { prefix, revision }: PastFolder,
  signal: AbortSignal,
): Promise<Difference[]> {
  const range = { prefix: bytesOfName(prefix), keysOnly: true, pageSize: 1000, signal };
  const present = new Map<string, number>();
  for await (const { keyBytes, modRevision } of client.list(range)) present.set(nameOf(keyBytes), modRevision);
  const differences: Difference[] = [];
  for await (const earlier of client.list({ ...range, revision })) {
    const name = nameOf(earlier.keyBytes);
    const modRevision = present.get(name) ?? null;
    if (modRevision !== earlier.modRevision) differences.push({ name, hadTtl: earlier.lease !== null, modRevision });
  }
  return differences;
}

/** Thrown if the folder no longer is as the confirmation has shown it. */
class ChangedFolder extends Error {
  constructor(name: string) {
    super(`${shownName(name)} has changed in the meantime, and was left as it is. Check the new list.`);
  }
}

/**
 * Puts back the deleted keys, and with `replaces` the changed ones. Returns a summary.
 *
 * @param shown what the user has confirmed
 */
export async function putBackAsShown(
  session: Session,
  folder: PastFolder,
  shown: readonly Difference[],
  replaces: boolean,
  work: Work,
): Promise<string> {
  const confirmed = new Map(shown.map(({ name, modRevision }) => [name, modRevision]));
  const differences = await readDifferences(session, folder, work.signal);
  // Keys that an earlier attempt has put back differ from the plan too, so each attempt ends with a new plan.
  const surprise = differences.find(
    ({ name, modRevision }) => (replaces || modRevision === null) && confirmed.get(name) !== modRevision,
  );
  if (surprise !== undefined) throw new ChangedFolder(surprise.name);
  const existing = differences.filter(({ modRevision }) => modRevision !== null);
  if (!replaces || !isConditional(existing)) {
    const copied = await copyBack(session, folder, replaces, work);
    return summaryOf({ ...copied, skipped: replaces ? 0 : existing.length });
  }
  let { keys, expired } = { keys: 0, expired: 0 };
  if (existing.length < differences.length) ({ keys, expired } = await copyBack(session, folder, false, work));
  for (const { name, modRevision } of existing) {
    work.signal.throwIfAborted();
    await session.client
      .revert(bytesOfName(name), folder.revision, { ifRevision: modRevision ?? 0 })
      .catch((error: unknown) => {
        throw isConflict(error) ? new ChangedFolder(name) : error;
      });
    keys += 1;
    work.report(summaryOf({ keys }));
  }
  return summaryOf({ keys, expired });
}

interface Counts {
  readonly keys: number;
  readonly skipped?: number;
  readonly expired?: number;
}

export function copyBack(
  { client }: Session,
  folder: PastFolder,
  replaces: boolean,
  { signal, report }: Work,
): Promise<Required<Counts>> {
  const prefix = bytesOfName(folder.prefix);
  const onProgress = ({ keys }: Counts): void => {
    report(summaryOf({ keys }));
    signal.throwIfAborted();
  };
  return client.copy({ prefix }, prefix, {
    revision: folder.revision,
    existing: replaces ? "replace" : "skip",
    onProgress,
  });
}

export function summaryOf({ keys, skipped = 0, expired = 0 }: Counts): string {
  return [
    `Put back ${plural(keys, "key")}.`,
    ...(skipped === 0 ? [] : [`Kept the current value of ${plural(skipped, "key")}.`]),
    ...(expired === 0 ? [] : [`Skipped ${plural(expired, "key")} with an unknown TTL.`]),
  ].join(" ");
}
