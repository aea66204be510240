/** Finds revisions by their meaning: by a time, or by the deletion that has followed. */

import { hasCode } from "../../../client/base/errors.ts";
import type { Session } from "../session.ts";
import { bytesOfName, nameOf } from "./names.ts";

export interface Range {
  readonly first: number;
  readonly last: number;
  /** Whether the prefix has no key now. */
  readonly isEmpty: boolean;
}

/**
 * Returns the range of revisions that can be read. To find the first, it asks for revision 1. If that was compacted,
 * the store's error names the oldest revision that is left.
 */
export async function readRange(session: Session, prefix: string): Promise<Range> {
  const one = { prefix: bytesOfName(prefix), limit: 1, keysOnly: true, ...session.reads };
  const { revision: last, entries } = await session.client.list(one);
  const isEmpty = entries.length === 0;
  try {
    await session.client.list({ ...one, revision: 1 });
    return { first: 1, last, isEmpty };
  } catch (error) {
    const first = hasCode(error, "compacted") ? error.facts["compact_revision"] : undefined;
    if (typeof first === "number") return { first, last, isEmpty };
    throw error;
  }
}

/** The API has times only for the changes of a key. Returns null if the history does not have this one. */
export async function readChangeTime({ client }: Session, name: string, revision: number): Promise<Date | null> {
  const [change] = (await client.history(bytesOfName(name), { limit: 1, cursor: String(revision + 1) })).revisions;
  return change?.entry.modRevision === revision ? change.updatedAt : null;
}

/** Returns the first change from a revision on. Only a restore leaves revisions without a change. */
async function readChangeFrom(session: Session, from: number): Promise<{ revision: number; time: Date | null } | null> {
  for await (const message of session.client.watch({ all: true, from, progressMs: minProgressMs })) {
    const entry = message.type === "changes" ? message.changes[0]?.entry : undefined;
    if (entry === undefined) break;
    return {
      revision: entry.modRevision,
      time: await readChangeTime(session, nameOf(entry.keyBytes), entry.modRevision),
    };
  }
  return null;
}

export async function readTimeOf(session: Session, revision: number): Promise<Date | null> {
  const change = await readChangeFrom(session, revision);
  return change?.revision === revision ? change.time : null;
}

/** Returns the last revision up to a time, or null if the history begins later. */
export async function findRevision(session: Session, { first, last }: Range, timeMs: number): Promise<number | null> {
  let found: number | null = null;
  // Revision 1 is the empty store.
  for (let [low, high] = [Math.max(2, first), last]; low <= high;) {
    const middle = Math.floor((low + high) / 2);
    const change = await readChangeFrom(session, middle);
    if (change === null || change.revision > high || (change.time?.getTime() ?? 0) > timeMs) high = middle - 1;
    else [found, low] = [change.revision, change.revision + 1];
  }
  return found;
}

/** The deletions of one revision, or of several in a row. */
export interface KeyDeletion {
  /** The first of those revisions. */
  readonly revision: number;
  readonly lastRevision: number;
  /** The first key. */
  readonly name: string;
  readonly keys: number;
}

/** A watch reports by its first message of progress that it has reached the present. */
const minProgressMs = 1000;

/** Yields the deletions below a prefix after the revision `first`, up to `last`. Each one is repeated as it grows. */
export async function* readDeletions(
  { client }: Session,
  prefix: string,
  { first, last }: Pick<Range, "first" | "last">,
  signal: AbortSignal,
): AsyncGenerator<KeyDeletion, void> {
  const span = prefix === "" ? { all: true as const } : { prefix: bytesOfName(prefix) };
  let run: KeyDeletion | undefined;
  const watch = client.watch({ ...span, from: first + 1, events: "delete", progressMs: minProgressMs, signal });
  for await (const message of watch) {
    if (message.type !== "changes") return;
    for (const { modRevision: revision, keyBytes } of message.changes.map(({ entry }) => entry)) {
      if (revision > last) return;
      run =
        run !== undefined && revision <= run.lastRevision + 1
          ? { ...run, lastRevision: revision, keys: run.keys + 1 }
          : { revision, lastRevision: revision, name: nameOf(keyBytes), keys: 1 };
      yield run;
    }
  }
}
