/** Finds the entries that an operator has told the nodes not to apply. */

import type { SkippedEntries } from "../../protocol/calls.ts";
import type { Entry } from "../../raft/entry.ts";

/** Identifies an entry of the log. */
export type EntryId = Pick<Entry, "index" | "term">;

export function isAmong({ index, term }: EntryId, skips: readonly SkippedEntries[]): boolean {
  return skips.some((skip) =>
    skip.lastIndex === undefined
      ? skip.index === index && skip.term === term
      : skip.index <= index && index <= skip.lastIndex && term <= skip.term,
  );
}
