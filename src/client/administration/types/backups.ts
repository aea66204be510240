/** The types of `RaftAdmin` for moving data into or out of a group. */

import type { CallOptions } from "../../transport/http.ts";

/** A full copy at `time`, and all changes up to `until`. */
export interface Backup {
  readonly id: string;
  /** When its full copy was made. */
  readonly time: string;
  /** The revision of the full copy. */
  readonly revision: number;
  /** The number of keys in the full copy. */
  readonly keys: number;
  /** The time of the last change that it has after the full copy. */
  readonly until: string;
  /** The revision of that change. */
  readonly until_revision: number;
  /**
   * The revision of the backup's last write. Revisions that are known to come from an expiry do not count as writes.
   */
  readonly written_revision: number;
  // Null if 0.2.0 made the backup.
  /** The number of keys after its last change, or null if the backup does not record it. */
  readonly until_keys: number | null;
  /** The digest of the keys. */
  readonly content: string;
  /** The size of the backup in bytes. */
  readonly bytes: number;
  readonly complete: boolean;
  /** Present in a new backup of a group whose restore has not finished. */
  readonly warning?: string;
}

export interface ExportOptions extends CallOptions {
  /** Exports only the keys with this prefix. */
  readonly prefix?: string;
  /** The revision at which the keys are read. Default: the latest. */
  readonly revision?: number | undefined;
}

interface LoadOptions extends CallOptions {
  /** A repeated call with the same key resumes where the earlier one stopped. */
  readonly idempotencyKey?: string | null | undefined;
  /** The prefix of the new keys. */
  readonly prefix?: string;
  /** Keeps existing keys. */
  readonly if_absent?: boolean | undefined;
  /** Checks everything and writes nothing. */
  readonly dry_run?: boolean | undefined;
  /** The time to live of leases for which the source has none, such as `1h`. A dump with such leases needs it. */
  readonly lease_ttl?: string | undefined;
  /** In `_system`, also restores the tokens and users that were revoked or changed since, with their old rights. */
  readonly revive_tokens?: boolean | undefined;
}

export interface ImportOptions extends LoadOptions {
  /** Imports a dump even if it shows signs of data loss. */
  readonly accept_loss?: boolean | undefined;
  /** The format of the dump. Default: detected from the content. */
  readonly format?: "lines" | "workers-kv" | "consul" | "etcd" | undefined;
  /**
   * Numbers the requests of an import that you have split, from 1. They share an `idempotencyKey`, and with it their
   * leases.
   */
  readonly part?: number | undefined;
  /**
   * The target's revisions continue above this revision. By default, they continue above the revision that the dump
   * records. A request with `part` ignores the dump's revision, and uses only this option.
   */
  readonly source_revision?: number | undefined;
  /** Makes a dry run that also counts the keys that differ from the dump. */
  readonly compare?: boolean | undefined;
}

export interface RestoreOptions extends LoadOptions {
  /** The group to write to, preferably a new one. */
  readonly into: string;
  /** Restores the state at this time, in RFC 3339. Default: the latest. */
  readonly time?: string | undefined;
  /** Restores the state at this revision, in place of `time`. */
  readonly revision?: number | undefined;
  /** Restores only the keys with this prefix. */
  readonly only?: string;
  /** Also deletes the keys that the backup does not have. */
  readonly exact?: boolean | undefined;
  /** Replaces or deletes values of the target even if no backup has them. */
  readonly accept_loss?: boolean | undefined;
  /** Lets `exact` delete keys even if the backup has none. */
  readonly allow_empty?: boolean | undefined;
  /** Throws `precondition_failed` unless the target awaits this restore. */
  readonly if_behind?: boolean | undefined;
  /** Uses a backup of a deleted group that had this name. */
  readonly former?: boolean | undefined;
  /**
   * Called a few times a second while the counts change. `done` counts the keys of the state that the restore has
   * handled, and `written` those of them that it had to write.
   */
  readonly onProgress?:
    | ((progress: { readonly done: number; readonly written: number; readonly deleted: number }) => void)
    | undefined;
}

/** A restore that is running, or was interrupted. */
export interface UnfinishedRestore {
  /** The revision of the restored state. */
  readonly revision: number;
  /** The time of that state. */
  readonly time: string;
  /** The group whose backup it restores. Null if that is unknown, or the token does not cover it. */
  readonly from: string | null;
  /** To finish it, pass these to `restore` of the group `from`, with `into` and `revision`. Null without `from`. */
  readonly options: Pick<
    RestoreOptions,
    "only" | "prefix" | "exact" | "allow_empty" | "if_absent" | "lease_ttl" | "former" | "revive_tokens"
  > | null;
  /** How many keys of its prefix any client has written since it began. Null if that is unknown. */
  readonly written: number | null;
}

/** The outcome of an import or a restore. */
export interface ImportResult {
  /** The number of new keys. */
  readonly created: number;
  /**
   * The number of replaced keys. In a restore into the source's own group, it includes unchanged keys, which are not
   * written.
   */
  readonly replaced: number;
  /** The number of keys that were not written, as with `if_absent`. */
  readonly skipped: number;
  /** The number of keys whose TTL is over or unknown. */
  readonly expired: number;
  /** The number of deleted keys, as with `exact`. */
  readonly deleted?: number;
  /** The format of an imported file. */
  readonly format?: string | null;
  /** The group whose backup a restore has used. */
  readonly from?: string;
  /** The revision of the restored state. */
  readonly revision?: number;
  /** The time of the restored state. */
  readonly time?: string;
  /** Whether the target was read back and equals the source. A longer TTL counts as equal. */
  readonly verified?: boolean;
  /** The number of the source's keys that are missing or different in the target, as after writes of other clients. */
  readonly differing?: number;
  /** The number of other keys that the target has below the prefix. */
  readonly extra?: number;
  /** The number of tokens and records of users that were skipped, because they may have been revoked or changed since. */
  readonly revoked?: number;
  /** The groups that were deleted after the backup, whose users and rights of tokens were left out. */
  readonly deleted_groups?: readonly string[];
  /** Whether an earlier attempt had already written keys. */
  readonly remembered?: boolean;
  /**
   * False if the target's fencing tokens may be lower than the source's. That happens if the token is not an admin's,
   * or the bucket is unavailable. Fix the cause, and repeat the call.
   */
  readonly revision_raised?: boolean;
  /** Whether another deployment has made the backup. */
  readonly other_deployment?: boolean;
  /**
   * The number of replaced keys that had other content. They are not counted with `exact`, or in a rollback to a time
   * or revision.
   */
  readonly overwritten?: number;
  /** The revision at which the target's own backup has the overwritten values. */
  readonly undo_revision?: number;
  /** Whether the selected keys have changed in the source since its newest backup. */
  readonly source_changed?: boolean;
  /** Present if a restore has selected no key, or has used the backup of another group. */
  readonly warning?: string;
  /** The signs of an incomplete or damaged dump that `accept_loss` has accepted, and keys that have kept their values. */
  readonly losses?: readonly string[];
}
