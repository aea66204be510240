/** What the backups in the bucket ask of a replicated class, and of a user's state machine. */

import type { Target } from "../../group/base/target.ts";
import type { ObjectEntry } from "../../node/catalog/entries.ts";
import type { NoticeKey } from "../../node/protocol/machine-exports.ts";
import type { BackupStatus } from "../../classes/base/replicated-class.ts";
import type { ObjectRestoreChoice } from "../../classes/transfer/restore.ts";

export type OpenBackup = () => Promise<ReadableStream<Uint8Array>>;

/** Receives a notice of the group that the running backup covers. */
export type Cover = (notice: NoticeKey) => void;

/** Each method throws `group_deleted` for a deleted group, except for `restore`. */
export interface BackupKind {
  /** What the kind's entries in the catalog have beside the usual fields. */
  readonly marks: Pick<ObjectEntry, "isMachine">;
  /** A stale read does not wake an idle group. */
  status(target: Target, consistency?: "linearizable" | "stale"): Promise<BackupStatus>;
  /** Called before the export of a backup. Returns the status from then on. */
  begin(target: Target, before: BackupStatus, cover: Cover): Promise<BackupStatus>;
  /** Stores an export. A write that it does not include leads to a notice of the returned round, or of a later one. */
  store(
    target: Target,
    begun: BackupStatus,
    file: { readonly bucket: R2Bucket; readonly key: string },
    cover: Cover,
  ): Promise<{ readonly bytes: number; readonly round: number }>;
  /** Whether the group has the data of this backup, and no later write. */
  hasDataOf(target: Target, open: OpenBackup): Promise<boolean>;
  restore(target: Target, open: OpenBackup, options: Restoring): Promise<void>;
}

interface Restoring extends ObjectRestoreChoice {
  readonly name: string | null;
  /** Backs up the present state. It is called after the checks, while the group acknowledges no write. */
  readonly save: () => Promise<void>;
}
