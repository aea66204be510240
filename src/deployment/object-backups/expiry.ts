/** Decides which files of one object no state of the last `keepDays` needs (docs/internals/object-backups.md). */

import type { ObjectFile } from "../../group/backups/catalog.ts";

/**
 * Returns the files that precede the last backup from before the horizon, which has the first state that must stay. A backup
 * from before a restore supersedes none, because the restore may be reading one, and no later restore chooses it by itself.
 *
 * @param files the oldest first
 */
export function superseded(files: readonly ObjectFile[], horizonMs: number): readonly ObjectFile[] {
  const kept = files.findLastIndex((file) => file.timeMs <= horizonMs && isRegular(file));
  return files.slice(0, Math.max(kept, 0));
}

/** Returns the files up to the last deletion from before the horizon, with its record. */
export function ended(files: readonly ObjectFile[], horizonMs: number): readonly ObjectFile[] {
  return files.slice(0, files.findLastIndex(({ timeMs, reason }) => timeMs <= horizonMs && reason === "deleted") + 1);
}

export function isRegular({ reason }: ObjectFile): boolean {
  return reason === "plan" || reason === "manual";
}
