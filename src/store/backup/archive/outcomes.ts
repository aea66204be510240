/** Records the outcome of each backup at the monitor, so that a report needs no list of the bucket. */

import { askMonitor } from "../../../group/base/monitor.ts";
import { maxStatusMs } from "../../../group/administration/node-status.ts";
import type { Env } from "../../../support/settings/env.ts";

export interface BackupNote {
  /** When the bucket was last known to have the present state of the group with this epoch. */
  readonly backup?: { readonly atMs: number; readonly epoch: number };
  readonly backupFailed?: boolean;
}

export type BackupOutcome = BackupNote & { readonly group: string };

export function backupMade(group: string, epoch: number): BackupOutcome {
  return { group, backup: { atMs: Date.now(), epoch }, backupFailed: false };
}

export async function noteBackups(env: Env, notes: readonly BackupOutcome[]): Promise<void> {
  if (notes.length > 0) await askMonitor(env, { kind: "write", notes });
}

/**
 * Sorts groups by their last backups, the oldest first. Groups without a known backup come before all others, in the
 * given order.
 */
export async function byBackupAge(
  env: Env,
  groups: readonly string[],
): Promise<readonly { readonly group: string; readonly hasFailed: boolean }[]> {
  const all = (await askMonitor<readonly BackupOutcome[]>(env, { kind: "backups" })) ?? [];
  const notes = new Map(all.map((note) => [note.group, note]));
  const savedMs = (group: string): number => notes.get(group)?.backup?.atMs ?? 0;
  return groups
    .toSorted((one, other) => savedMs(one) - savedMs(other))
    .map((group) => ({ group, hasFailed: notes.get(group)?.backupFailed === true }));
}

/** Undefined without a bucket, or if the monitor does not respond. */
export async function readBackupNote(env: Env, group: string): Promise<BackupNote | undefined> {
  if (env.RAFT_BACKUPS === undefined) return undefined;
  const notes = await askMonitor<readonly BackupNote[]>(env, { kind: "read", group }, maxStatusMs);
  return notes === undefined ? undefined : (notes[0] ?? {});
}
