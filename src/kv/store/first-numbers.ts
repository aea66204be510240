/** Gives the store of a group that takes the name of a deleted one its first numbers. */

import type { Sql } from "../../state-machine.ts";
import { HistoryCompaction } from "./compaction.ts";
import { defaultIndexLimits } from "./key-index.ts";
import { writeMeta } from "./schema.ts";
import { openParts } from "./store-parts.ts";

/** Lets the revisions and lease ids of an empty store continue above a number. No watch continues from before it. */
export function startNumbersAt(sql: Sql, number: number): void {
  const parts = openParts(sql, defaultIndexLimits);
  const { meta } = parts;
  meta.lastPosition += number - meta.revision;
  meta.revision = number;
  meta.leaseSequence = number;
  new HistoryCompaction(parts, () => undefined).compact(number);
  writeMeta(sql, meta);
}
