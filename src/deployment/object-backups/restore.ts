/**
 * Restores one replicated object from its backups.
 *
 * A restore first saves the present state as a backup with the reason `before_restore`, so that the operator can undo
 * the restore. A restore can be interrupted and repeated, and must then keep that first backup.
 *
 * An object can also be restored from a "predecessor", an earlier deployment, and is then said to have "inherited" its
 * data.
 */

import { ignoringLock } from "../../support/platform/bucket-calls.ts";
import { ApiError, ignoring } from "../../group/base/errors.ts";
import { type ObjectClass, publishClass } from "../lookup/classes.ts";
import { BackupCatalog } from "../../group/backups/catalog.ts";
import type { ObjectBackup } from "../../node/catalog/entries.ts";
import type { Target } from "../../group/base/target.ts";
import { leaveName } from "../../classes/calls/id-index.ts";
import { getStream } from "../../group/backups/export-bucket.ts";
import { unrestoredText } from "../../node/protocol/machine-exports.ts";
import type { ObjectRestoreChoice } from "../../classes/transfer/restore.ts";
import { halfRestoredText } from "../../classes/transfer/table-import.ts";
import { backUpObject } from "./backup.ts";
import type { BackupKind, OpenBackup } from "./backup-kind.ts";
import { type FoundObject, wasDeletedEarlier } from "./lookup.ts";
import { asHttp } from "../../store/http/advice.ts";
import type { Advice } from "../../group/base/advice.ts";

const maxFailures = 100;

/**
 * Returns the backup with this id, or else the newest one up to `timeMs`. Without an id it takes this deployment's own
 * backups first, and then those of its predecessors, but none of other copies of the Worker. It also ignores the
 * backups from before a restore, or a retry would undo that restore.
 */
export async function chooseBackup(
  { catalog }: ObjectClass,
  { group, backups, predecessors }: FoundObject,
  { id, timeMs = Infinity }: { readonly id?: string | undefined; readonly timeMs?: number | undefined },
): Promise<ObjectBackup> {
  if (id !== undefined) return backups.find((one) => one.id === id) ?? noBackup(" with this id");
  const early = backups.filter((one) => one.timeMs <= timeMs && one.reason !== "before_restore");
  const own = early.find((one) => one.registry === catalog.id);
  if (own !== undefined) return own;
  const inherited = early.filter((one) => predecessors.includes(one.registry));
  // Several predecessors may have a backup. If the object has moved from each to the next, all but the first have
  // inherited it, and the newest backup applies. If more than one has not, their objects are unrelated.
  let origins = 0;
  for (const earlier of new Set(inherited.map((one) => one.registry))) {
    if (!(await new BackupCatalog(catalog.bucket, earlier).hasInherited(group))) origins += 1;
  }
  if (origins > 1) {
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

/**
 * Whether a restore would bring data that the object is waiting for, and would not only undo its writes or its deletion.
 * It asks the nodes, because the catalog outlives their loss.
 *
 * @param takesNewer whether a backup of a predecessor may replace data, as when a move repeats its restore
 */
export async function isBehind(
  found: ObjectClass,
  target: Target,
  object: FoundObject,
  backup: ObjectBackup,
  takesNewer: boolean,
): Promise<boolean> {
  const isForeign = backup.registry !== found.catalog.id;
  if (isForeign && (await wasDeletedEarlier(found, object))) return false;
  if (object.state === "absent") return true;
  const status = await object.kind.status(target).catch(ignoring("group_deleted"));
  if (status === undefined) return false;
  if (status.state !== "present" || status.isHalfRestored) return true;
  return takesNewer && isForeign && !(await found.catalog.hasInheritedFrom(object.group, backup));
}

/** Returns null if the object has no data here. */
export async function backUpNow(
  found: ObjectClass,
  kind: BackupKind,
  target: Target,
  reason: ObjectBackup["reason"],
): Promise<ObjectBackup | null> {
  const { catalog } = found;
  await publishClass(found);
  const notices = await catalog.failures(maxFailures, target.group);
  const outcome = await backUpObject({ catalog, kind, target, reason, notices });
  if (!(outcome instanceof Error)) return outcome;
  const code = outcome instanceof ApiError ? outcome.code : "unavailable";
  const cause = (door: Advice): string =>
    outcome instanceof ApiError ? outcome.messageIn(asHttp(door)) : outcome.message;
  throw new ApiError(code, (door) => `The backup of the present state failed: ${cause(door)}`, { ambiguous: false });
}

/** Returns the backup of the state before the first attempt at this restore, or null if there is none. */
export async function restoreBackup(
  found: ObjectClass,
  target: Target,
  object: FoundObject,
  backup: ObjectBackup,
  { effects }: ObjectRestoreChoice,
): Promise<ObjectBackup | null> {
  const [{ catalog }, { name, group, state, kind }] = [found, object];
  const backupStatus = state === "absent" ? undefined : await kind.status(target).catch(ignoring("group_deleted"));
  if (backupStatus?.state === "moved") {
    throw new ApiError("invalid_parameter", "This object's data is in its plain class. Move it here before a restore.");
  }
  let saved: ObjectBackup | null = null;
  const save = async (): Promise<void> => {
    saved = await saveForUndo(found, target, object, backup);
  };
  await kind.restore(target, opening(found, group, backup), { effects, name, save });
  if (backup.registry !== catalog.id) await inherit(found, target, object, backup);
  else if (state === "deleted") {
    // The object's own notice can fail. While the entry says `deleted`, the loss of its nodes would let its backups expire.
    await catalog.register({ group, name, state: "present", ...kind.marks }).catch(ignoringLock);
  }
  await forgetRefusedBackups(found, group).catch(ignoring("unavailable"));
  return saved;
}

/**
 * Returns the backup from before the first restore since `restored` was made, unless that is `saved`. After a migration
 * or a write, nothing shows that a restore repeats an earlier one, and only that one has saved the lost writes.
 */
export function savedEarlier(
  { backups }: FoundObject,
  restored: ObjectBackup,
  saved: ObjectBackup | null,
): ObjectBackup | undefined {
  const first = backups.findLast(({ reason, timeMs }) => reason === "before_restore" && timeMs > restored.timeMs);
  return first?.id === saved?.id || restored.reason === "before_restore" ? undefined : first;
}

function opening({ catalog }: ObjectClass, group: string, backup: ObjectBackup): OpenBackup {
  return () => getStream(catalog.bucket, catalog.backupKey(group, backup));
}

async function saveForUndo(
  found: ObjectClass,
  target: Target,
  { backups, group, kind }: FoundObject,
  backup: ObjectBackup,
): Promise<ObjectBackup | null> {
  const { state, isHalfRestored } = await kind.status(target);
  if (state === "absent") return null;
  const later = backups.filter((one) => one.registry === found.catalog.id && one.timeMs > backup.timeMs);
  // A half restored object can't be backed up, so the backup of the first attempt is still the newest.
  if (isHalfRestored) return later[0]?.reason === "before_restore" ? later[0] : null;
  const first = later.find(({ reason }) => reason === "before_restore");
  // Another backup is always safe, and it or the restore reports a fault that lasts.
  const isRepeat =
    first !== undefined && (await kind.hasDataOf(target, opening(found, group, backup)).catch(() => false));
  return isRepeat ? first : await backUpNow(found, kind, target, "before_restore");
}

/**
 * Records that the object has the data of another deployment. It also adds the ids that earlier deployments gave to its
 * name to the index of ids, because programs may have stored those ids, and that index has no backup.
 */
async function inherit(
  { catalog }: ObjectClass,
  target: Target,
  { name, group, predecessors, kind }: FoundObject,
  backup: ObjectBackup,
): Promise<void> {
  for (const earlier of predecessors) {
    const { id } = (await new BackupCatalog(catalog.bucket, earlier).entry(group)) ?? {};
    if (id !== undefined && name !== null) await leaveName({ ...target, group: id }, name);
  }
  // A list merges the entries of deployments by their names, and the object may have registered with only the hash of its own.
  await catalog.register({ group, name, state: "present", ...kind.marks }).catch(ignoringLock);
  await catalog.putInherited(group, backup).catch(ignoringLock);
}

/**
 * Deletes the failures of backups that met the object while it was half restored. They need no retry, because the last
 * write of the restore asks for a new backup anyway.
 */
async function forgetRefusedBackups({ catalog }: ObjectClass, group: string): Promise<void> {
  const failures = await catalog.failures(maxFailures, group);
  await catalog.delete(
    failures
      .filter(({ reason }) => reason === halfRestoredText || reason.endsWith(unrestoredText))
      .map(({ key }) => key),
  );
}
