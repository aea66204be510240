/** Offers the states just before the deletions in a folder. */

import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { formatCount, formatTime, plural } from "../../../support/format.ts";
import { useLoaded } from "../loading.ts";
import { Button, Problem } from "../parts.tsx";
import type { Session } from "../session.ts";
import { bytesOfName, folderOf, shownName } from "./names.ts";
import { type KeyDeletion, type Range, readChangeTime, readDeletions } from "./past.ts";
import type { PastFolder } from "./put-back-plan.ts";

interface Options {
  readonly session: Session;
  readonly prefix: string;
  readonly range: Range;
  /** The revision that the page shows. */
  readonly revision: number;
  readonly choose: (revision: number) => void;
}

const [firstShown, maxKept] = [3, 200];

export function Deletions({ session, prefix, range, revision, choose }: Options): VNode {
  /** The latest first. */
  const [found, setFound] = useState<readonly KeyDeletion[]>([]);
  const [problem, setProblem] = useState<unknown>();
  const [length, setLength] = useState(firstShown);
  useEffect(() => {
    const end = new AbortController();
    const read = async (): Promise<void> => {
      let all: readonly KeyDeletion[] = [];
      for await (const deletion of readDeletions(session, prefix, range, end.signal)) {
        all = [deletion, ...all.slice(all[0]?.revision === deletion.revision ? 1 : 0, maxKept)];
        setFound(all);
      }
    };
    read().catch((error: unknown) => end.signal.aborted || setProblem(error));
    return () => end.abort();
  }, []);
  return (
    <>
      {found.length > 0 && (
        <ul class="deletions">
          {found.slice(0, length).map((deletion, at) => (
            <li key={deletion.revision}>
              <button
                type="button"
                class="button"
                aria-pressed={revision === deletion.revision - 1}
                onClick={() => choose(deletion.revision - 1)}
              >
                Just before{" "}
                {at === 0 && range.isEmpty && prefix.endsWith("/") ? "this folder was" : namesOf(deletion, prefix)}{" "}
                deleted
                <Details session={session} deletion={deletion} />
              </button>
            </li>
          ))}
        </ul>
      )}
      {found.length > length && <Button onClick={() => setLength(length * 4)}>Show earlier deletions</Button>}
      <Problem error={problem} />
    </>
  );
}

function namesOf({ name, keys }: KeyDeletion, prefix: string): string {
  const shown = `“${shownName(name.startsWith(prefix) ? name.slice(folderOf(prefix).length) || name : name)}”`;
  return keys === 1 ? `${shown} was` : `${shown} and ${plural(keys - 1, "other key")} were`;
}

function Details({ session, deletion }: { readonly session: Session; readonly deletion: KeyDeletion }): VNode {
  const time = useLoaded(() => readChangeTime(session, deletion.name, deletion.revision), "").value;
  return (
    <small class="muted">
      {plural(deletion.keys, "key")} deleted{time instanceof Date && ` on ${formatTime(time)}`}
    </small>
  );
}

/** Counts the keys that were written after a revision, up to the next deletion in their folder. */
async function readLaterWrites(session: Session, { prefix, revision }: PastFolder, signal: AbortSignal) {
  const deletions = readDeletions(session, prefix, { first: revision, last: Infinity }, signal);
  const { value: deletion } = await deletions.next();
  await deletions.return();
  if (deletion === undefined) return null;
  const before = deletion.revision - 1;
  let keys = 0;
  const listing = { prefix: bytesOfName(prefix), revision: before, keysOnly: true, pageSize: 1000, signal };
  for await (const { modRevision } of session.client.list(listing)) keys += Number(modRevision > revision);
  return keys === 0 ? null : { keys, before };
}

/** Warns that a revision is not the last one before a deletion, which the user probably means to undo. */
export function LaterWrites({
  session,
  folder,
  signal,
}: {
  readonly session: Session;
  readonly folder: PastFolder;
  readonly signal: AbortSignal;
}): VNode | null {
  const later = useLoaded(() => readLaterWrites(session, folder, signal), "").value ?? null;
  if (later === null) return null;
  return (
    <p class="notice" role="status">
      This state lacks later changes of {plural(later.keys, "key")}. The last state before the next deletion is revision{" "}
      {formatCount(later.before)}.
    </p>
  );
}
