/** Restores one replicated object from its backups. */

import { ApiError, ignoring } from "../cluster/errors.ts";
import { type ObjectClass, publishClass } from "../cluster/objects/classes.ts";
import type { ObjectBackup } from "../cluster/objects/registry.ts";
import type { Target } from "../cluster/target.ts";
import { thrownText } from "../replicated/base/thrown-text.ts";
import { adminOf } from "../replicated/caller/admin.ts";
import { withName } from "../replicated/calls/object-calls.ts";
import { plainGroupOf } from "../replicated/calls/object-names.ts";
import { offerName, readStanding } from "../replicated/transfer/registration.ts";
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

/** Returns the backup of the state that it has replaced. Null if there was none, or an interrupted restore has saved it. */
export async function restoreBackup(
  found: ObjectClass,
  target: Target,
  { name, group, state }: FoundObject,
  backup: ObjectBackup,
): Promise<ObjectBackup | null> {
  const { registry } = found;
  const standing = state === "absent" ? undefined : await readStanding(target).catch(ignoring("group_deleted"));
  if (standing?.state === "moved") {
    throw new ApiError("invalid_parameter", "This object's data is in its plain class. Move it here before a restore.");
  }
  const saved = standing?.isHalfRestored === false ? await backUpNow(found, target, "before_restore") : null;
  const admin = adminOf((work) => (name === null ? work(target) : withName(target, name, () => work(target))));
  await admin.restoreFrom(registry.bucket, registry.backupKey(group, backup)).catch((error: unknown) => {
    if (error instanceof ApiError) throw error;
    throw new ApiError("invalid_body", `The restore failed: ${thrownText(error)}`, { ambiguous: true });
  });
  if (name !== null && plainGroupOf(name) === null) offerName(target, name);
  return saved;
}
