/** Restores one replicated object from its backups. */

import { ApiError, ignoring } from "../cluster/errors.ts";
import { type ObjectClass, publishClass } from "../cluster/objects/classes.ts";
import type { ObjectBackup } from "../cluster/objects/registry.ts";
import type { Target } from "../cluster/target.ts";
import { thrownText } from "../replicated/base/thrown-text.ts";
import { adminOf } from "../replicated/caller/admin.ts";
import { withName } from "../replicated/calls/object-calls.ts";
import { plainGroupOf } from "../replicated/calls/object-names.ts";
import { haveSamePages } from "../replicated/transfer/export-format.ts";
import { exportStream } from "../replicated/transfer/export-stream.ts";
import { offerName, readStanding } from "../replicated/transfer/registration.ts";
import { halfRestoredText } from "../replicated/transfer/table-import.ts";
import { backUpObject } from "./backup.ts";
import type { FoundObject } from "./lookup.ts";

const maxFailures = 100;

/** Without an id, it ignores copies of the Worker. It also ignores the state before a restore, or a retry would undo that restore. */
export function chooseBackup(
  { registry }: ObjectClass,
  { backups, predecessors }: FoundObject,
  { id, timeMs = Infinity }: { readonly id?: string | undefined; readonly timeMs?: number | undefined },
): ObjectBackup {
  if (id !== undefined) return backups.find((one) => one.id === id) ?? noBackup(" with this id");
  const early = backups.filter((one) => one.timeMs <= timeMs && one.reason !== "before_restore");
  const own = early.find((one) => one.registry === registry.id);
  if (own !== undefined) return own;
  const inherited = early.filter((one) => predecessors.includes(one.registry));
  if (new Set(inherited.map((one) => one.registry)).size > 1) {
    throw new ApiError(
      "invalid_parameter",
      "Several other deployments have backed up this object. Name a backup's id.",
    );
  }
  return inherited[0] ?? noBackup(timeMs === Infinity ? "" : " from that time or before");
}

function noBackup(which: string): never {
  throw new ApiError("not_found", `This object has no backup${which}.`);
}

/** Returns null if the object has no data here. */
export async function backUpNow(
  found: ObjectClass,
  target: Target,
  reason: ObjectBackup["reason"],
): Promise<ObjectBackup | null> {
  const { registry } = found;
  await publishClass(found);
  const notices = await registry.failures(maxFailures, target.group);
  const outcome = await backUpObject({ registry, target, reason, notices });
  if (!(outcome instanceof Error)) return outcome;
  const code = outcome instanceof ApiError ? outcome.code : "unavailable";
  throw new ApiError(code, `The backup of the present state failed: ${outcome.message}`, { ambiguous: false });
}

/** Returns the backup of the state before the first attempt at this restore, or null if there is none. */
export async function restoreBackup(
  found: ObjectClass,
  target: Target,
  { name, group, state, backups }: FoundObject,
  backup: ObjectBackup,
): Promise<ObjectBackup | null> {
  const { registry } = found;
  const standing = state === "absent" ? undefined : await readStanding(target).catch(ignoring("group_deleted"));
  if (standing?.state === "moved") {
    throw new ApiError("invalid_parameter", "This object's data is in its plain class. Move it here before a restore.");
  }
  const later = backups.filter((one) => one.registry === registry.id && one.timeMs > backup.timeMs);
  let saved: ObjectBackup | null = null;
  if (standing?.isHalfRestored === true) {
    // No backup succeeds in this state, so that of the first attempt is still the newest.
    if (later[0]?.reason === "before_restore") saved = later[0];
  } else if (standing !== undefined) {
    const first = later.find(({ reason }) => reason === "before_restore");
    const isRepeat = first !== undefined && (await hasDataOf(found, target, backup));
    saved = isRepeat ? first : await backUpNow(found, target, "before_restore");
  }
  const admin = adminOf((work) => (name === null ? work(target) : withName(target, name, () => work(target))));
  await admin.restoreFrom(registry.bucket, registry.backupKey(group, backup)).catch((error: unknown) => {
    if (error instanceof ApiError) throw error;
    throw new ApiError("invalid_body", `The restore failed: ${thrownText(error)}`, { ambiguous: true });
  });
  if (name !== null && plainGroupOf(name) === null) offerName(target, name);
  await forgetRefusedBackups(found, group).catch(ignoring("unavailable"));
  return saved;
}

async function hasDataOf({ registry }: ObjectClass, target: Target, backup: ObjectBackup): Promise<boolean> {
  try {
    const stored = await registry.bucket.get(registry.backupKey(target.group, backup));
    return (
      stored !== null && (await haveSamePages(stored.body as ReadableStream<Uint8Array>, await exportStream(target)))
    );
  } catch {
    // Another backup is always safe, and it or the restore reports a fault that lasts.
    return false;
  }
}

/** These backups began before the last write of the restore, so the notice of that write replaces their failures. */
async function forgetRefusedBackups({ registry }: ObjectClass, group: string): Promise<void> {
  const failures = await registry.failures(maxFailures, group);
  await registry.delete(failures.filter(({ reason }) => reason === halfRestoredText).map(({ key }) => key));
}
