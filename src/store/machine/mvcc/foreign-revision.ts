/**
 * Recognizes a revision that a client has from another group, whose keys a restore has brought here.
 *
 * Suppose that a client has read `shop` at revision 500, and the keys of `shop` are then restored into this group. The
 * client continues here with a read or a watch at revision 500, which means another state in this group. It would
 * silently get wrong keys or events. So the request is refused as `compacted`, and the client reads the present keys
 * again.
 */

import { bytesFromLatin1, type KeyRange } from "../../model/key-text.ts";
import { arrivalsIn, emptyDigest, hasPrefix, type RestoreMarks, recordsIn } from "../../model/restore-records.ts";
import type { StoreParts } from "../store-parts.ts";
import { PastView } from "./past-view.ts";

/**
 * `PastView` reads the keys of a range in batches, called slices, and `isForeign` checks this many of them. If none of
 * their keys existed at the revision, the range counts as empty, and the client reads it again.
 */
const maxSlices = 4;

/**
 * Whether a client's revision seems to be one of the source group.
 *
 * A restore raises this group's revisions far above the source's. So most revisions of the source were skipped here,
 * which the history shows. But both groups may have issued a low revision. That one counts as the source's if the range
 * was restored, and had no keys here at that revision.
 *
 * The record of a restore without a prefix also covers this group's own keys, and a read of a missing key at one of
 * this group's revisions must still work. So such a record only ends watches, whose clients then read the present keys.
 *
 * Only queries and watches may ask, because the effect of a command must follow from the log alone.
 *
 * @param isWatch whether the client wants the changes after the revision. If that is the revision of the restored
 * state, it has missed none
 */
export function isForeign(
  parts: StoreParts,
  readMarks: (() => RestoreMarks | undefined) | undefined,
  revision: number,
  range: KeyRange,
  isWatch = false,
): boolean {
  const { meta, history } = parts;
  if (revision <= Math.max(1, meta.compactRevision) || revision >= meta.revision) return false;
  const [marks, key] = [readMarks?.(), bytesFromLatin1(range.from)];
  const arrivals = arrivalsIn(marks);
  if (arrivals.length === 0) return false;
  const own = arrivals.filter(({ prefix }) => hasPrefix(key, prefix) && (isWatch || prefix !== emptyDigest));
  if (isWatch && own.some(({ from }) => from === revision)) return false;
  // A restore's raise of the revision ends at a revision that has no row but is this group's own. Either a write has
  // the next revision, or the next restore has recorded it as its `last`. Any other gap in the history was skipped.
  const next = history.after(history.firstPosition(revision, meta) - 1)?.revision ?? meta.revision + 1;
  if (next > revision + 1 && recordsIn(marks, "rollback").every(({ last }) => last !== revision)) return true;
  if (own.every(({ last }) => last < revision)) return false;
  const slices = new PastView(parts, revision).slices(range);
  return Array.from({ length: maxSlices }).every(() => (slices.next().value?.length ?? 0) === 0);
}

/**
 * If a watch would start from a revision of another group, returns the revision after the restore at which it can start
 * instead. Otherwise returns undefined.
 */
export function firstOwnRevision(
  parts: StoreParts,
  readMarks: (() => RestoreMarks | undefined) | undefined,
  startRevision: number,
  range: KeyRange,
): number | undefined {
  const isRefused = (start: number): boolean => isForeign(parts, readMarks, start - 1, range, true);
  if (!isRefused(startRevision)) return undefined;
  const { meta, history } = parts;
  const own = arrivalsIn(readMarks?.()).filter(({ prefix }) => hasPrefix(bytesFromLatin1(range.from), prefix));
  const before = Math.max(startRevision, ...own.map(({ last }) => last));
  const first = history.after(history.firstPosition(before + 1, meta) - 1)?.revision;
  return first === undefined || isRefused(first) ? meta.revision + 1 : first;
}
