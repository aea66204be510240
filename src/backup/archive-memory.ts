/**
 * Accounts for the memory of a backup or a restore that a client has requested.
 *
 * A restore keeps the keys in memory that have changed since the backup's full copy, and needs buffers for the files
 * that it reads. Both are reserved from the isolate's memory budget, in the pool `imports`. A comparison of a group
 * with its backup does the same in the pool `comparisons`.
 */

import { outOfMemory } from "../api/body/request-memory.ts";
import { ApiError } from "../cluster/base/errors.ts";
import type { Target } from "../cluster/access/target.ts";
import { isolate, withShare } from "../support/memory.ts";

/**
 * The memory for one R2 object that is being decompressed or compressed, and for the keys of one call to the leader.
 */
const bufferBytes = 6 * 1024 * 1024;

/**
 * Waits until `bytes` are reserved for the changed keys, in place of the amount of the previous call. Throws
 * `too_large` if that is more than the whole budget of an isolate.
 */
export type ReserveChanges = (bytes: number) => Promise<void>;

/** Runs `work` with memory for its buffers. Throws `overloaded` if a wait takes too long. */
export function withArchiveMemory<Result>(
  use: "imports" | "comparisons",
  { timeoutMs: waitMs, memory }: Target,
  work: (reserve: ReserveChanges) => Promise<Result>,
): Promise<Result> {
  // Other backups keep their share of this pool while they wait for memory for a node's answer. So this request
  // releases its last answer before it waits for the pool, or each could wait for the other.
  memory?.holdAnswer(undefined);
  return withShare(use, { bytes: bufferBytes, waitMs, refused: () => Promise.reject(outOfMemory()) }, (share) =>
    work(async (bytes) => {
      if (bytes > isolate.memory().limitBytes) {
        const cause = "The keys that changed between the last copy and that moment do not fit in a Worker's memory.";
        throw new ApiError("too_large", `${cause} Restore one prefix at a time with only, or choose a later backup.`);
      }
      // Each pool admits one share of any size, but the shares of both pools must fit into the isolate together.
      const besideBytes = use === "comparisons" ? isolate.memory().usedBytes("imports") : 0;
      if (bytes + besideBytes > isolate.memory().limitBytes) throw outOfMemory();
      if (!(await share.take(bufferBytes + bytes, waitMs))) throw outOfMemory();
    }),
  );
}
