/**
 * Lets the restores of `$admin` take turns.
 *
 * One request may restore hundreds of groups at once. Each needs buffers, and the request has only six calls at a time, so
 * the steps of all would time out. A restore therefore waits for memory before its first step.
 */

import { withShare } from "../../support/memory/memory.ts";
import { ApiError } from "../base/errors.ts";

/** The pages that a restore collects for its calls, and the part of the export that it reads. */
const bufferBytes = 6 * 1024 * 1024;
const maxWaitMs = 24 * 3_600_000;

export function withRestoreMemory(restore: () => Promise<void>): Promise<void> {
  const refused = (): never => {
    throw new ApiError("overloaded", "The restore has not begun, because others fill the memory of this Worker.");
  };
  return withShare("imports", { bytes: bufferBytes, waitMs: maxWaitMs, refused }, restore);
}
