/**
 * Accounts for the memory of a backup or a restore.
 *
 * A restore keeps the keys in memory that have changed since the backup's full copy, and needs buffers for the files
 * that it reads. Both are reserved from the isolate's memory budget, in the pool `imports`. A comparison of a group
 * with its backup does the same in the pool `comparisons`.
 */

import { outOfMemory } from "../http/body/request-memory.ts";
import { ApiError } from "../../group/base/errors.ts";
import type { Target } from "../../group/base/target.ts";
import { type AnswerHolder, isolate, type Share, withShare } from "../../support/memory/memory.ts";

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

/** The platform ends a cron trigger after this time. */
const triggerMs = 15 * 60_000;

/**
 * Runs a backup of the cron trigger with memory for its buffers, and counts the answers of nodes as a request does. No
 * client waits for it, so it waits for other backups as long as they take.
 *
 * @param groupBytes the size of the group with its history. Small groups need little, so more of them run at once
 */
export function withScheduledMemory<Result>(
  groupBytes: number,
  work: (memory: AnswerHolder) => Promise<Result>,
): Promise<Result> {
  // While an object is stored, it is in memory twice: in the chunks of the compression, and in one piece.
  const bytes = 2 * Math.min(bufferBytes, bufferBytes / 16 + 2 * groupBytes);
  let answer: Share | undefined;
  const holdAnswer = (share: Share | undefined): void => {
    answer?.release();
    answer = share;
    share?.withinObject().keep();
  };
  return withShare("imports", { bytes, waitMs: triggerMs, refused: () => Promise.reject(outOfMemory()) }, () =>
    work({ holdAnswer }).finally(() => holdAnswer(undefined)),
  );
}
