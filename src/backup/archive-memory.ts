/** Accounts for the memory of a backup or a restore that a client has requested. */

import { outOfMemory } from "../api/body/request-memory.ts";
import { ApiError } from "../cluster/base/errors.ts";
import type { Target } from "../cluster/access/target.ts";
import { isolate, withShare } from "../support/memory.ts";

/** An object of the bucket that is being expanded or compressed, and the keys of one call to the leader. */
const bufferBytes = 6 * 1024 * 1024;

/** Waits for the memory of the changed keys, in place of the former amount. Throws `too_large` if no isolate can hold them. */
export type ReserveChanges = (bytes: number) => Promise<void>;

/** Runs `work` with memory for its buffers. Throws `overloaded` if a wait takes too long. */
export function withArchiveMemory<Result>(
  use: "imports" | "comparisons",
  { timeoutMs: waitMs, memory }: Target,
  work: (reserve: ReserveChanges) => Promise<Result>,
): Promise<Result> {
  // Other backups hold this pool while they wait for the memory of answers.
  memory?.holdAnswer(undefined);
  return withShare(use, { bytes: bufferBytes, waitMs, refused: () => Promise.reject(outOfMemory()) }, (share) =>
    work(async (bytes) => {
      if (bytes > isolate.memory().limitBytes) {
        const cause = "The keys that changed between the last copy and that moment do not fit in a Worker's memory.";
        throw new ApiError("too_large", `${cause} Restore one prefix at a time with only, or choose a later backup.`);
      }
      // Each pool admits one share of any size, but the isolate must hold both.
      const besideBytes = use === "comparisons" ? isolate.memory().usedBytes("imports") : 0;
      if (bytes + besideBytes > isolate.memory().limitBytes) throw outOfMemory();
      if (!(await share.take(bufferBytes + bytes, waitMs))) throw outOfMemory();
    }),
  );
}
