/**
 * Finds the entries that an operator has told the nodes not to apply.
 *
 * If the state machine throws at a committed entry, it does so on every node, and the group can't continue. An operator
 * can then let all nodes skip that entry, or a range of entries (`skipEntry`).
 */

import type { SkippedEntries } from "../protocol/calls.ts";
import type { Entry } from "../../raft/entry.ts";

export type EntryId = Pick<Entry, "index" | "term">;

export function isAmong({ index, term }: EntryId, skips: readonly SkippedEntries[]): boolean {
  return skips.some((skip) =>
    skip.lastIndex === undefined
      ? skip.index === index && skip.term === term
      : skip.index <= index && index <= skip.lastIndex && term <= skip.term,
  );
}

/** Set while a state machine applies commands. An instance that the platform ends meanwhile leaves the entry to skip here. */
export interface ApplyingEntry {
  /** Null for several commands. */
  entry: EntryId | null | undefined;
}
