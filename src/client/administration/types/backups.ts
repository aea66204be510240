/** The types of `RaftAdmin` for moving data into or out of a group. */

import type { CallOptions } from "../../transport/http.ts";

/** A full copy at `time`, and all changes up to `until`. */
export interface Backup {
  readonly id: string;
  readonly time: string;
  readonly revision: number;
  readonly keys: number;
  readonly until: string;
  readonly until_revision: number;
  /** The last of these revisions that is not known to be an expiry. Missing before 0.8.0. */
  readonly written_revision?: number;
  /** Null if 0.2.0 made the backup. */
  readonly until_keys: number | null;
  /** The digest of the keys. */
  readonly content: string;
  readonly bytes: number;
  readonly complete: boolean;
  /** Present in a new backup of a group whose restore has not finished. */
  readonly warning?: string;
}

export interface ExportOptions extends CallOptions {
  /** Exports only the keys with this prefix. */
  readonly prefix?: string | undefined;
  /** Default: the latest. */
  readonly revision?: number | undefined;
}

interface LoadOptions extends CallOptions {
  /** A repeated call with the same key resumes where the earlier one stopped. */
  readonly idempotencyKey?: string | undefined;
  /** The prefix of the new keys. */
  readonly prefix?: string | undefined;
  /** Keeps existing keys. */
  readonly if_absent?: boolean | undefined;
  /** Checks everything and writes nothing. */
  readonly dry_run?: boolean | undefined;
  /** The time to live of leases for which the source has none, such as `1h`. */
  readonly lease_ttl?: string | undefined;
}

export interface ImportOptions extends LoadOptions {
  /** Imports a dump even if it shows signs of data loss. */
  readonly accept_loss?: boolean | undefined;
  /** Default: detected from the content. */
  readonly format?: "lines" | "workers-kv" | "consul" | "etcd" | undefined;
  /** Numbers the requests of one import from 1 on. They share an idempotency key, and with it their leases. */
  readonly part?: number | undefined;
  /** The revision to continue above, in place of the dump's. Only this applies to a `part`. */
  readonly source_revision?: number | undefined;
  /** A dry run that also counts the keys that differ from the dump. */
  readonly compare?: boolean | undefined;
}

export interface RestoreOptions extends LoadOptions {
  /** The group to write to, preferably a new one. */
  readonly into: string;
  /** The state to restore: at a time in RFC 3339, or at a revision. Default: the latest. */
  readonly time?: string | undefined;
  readonly revision?: number | undefined;
  /** Restores only the keys with this prefix. */
  readonly only?: string | undefined;
  /** Also deletes the keys that the backup does not have. */
  readonly exact?: boolean | undefined;
  /** Lets `exact` delete keys even if the backup has none. */
  readonly allow_empty?: boolean | undefined;
  /** Uses a backup of a deleted group that had this name. */
  readonly former?: boolean | undefined;
}

/** The outcome of an import or a restore. */
export interface ImportResult {
  readonly created: number;
  /** In a restore in place, this includes unchanged keys, which are not written. */
  readonly replaced: number;
  readonly skipped: number;
  readonly expired: number;
  readonly deleted?: number;
  /** The format of an imported file. */
  readonly format?: string | null;
  /** The group, revision and time of the state that a restore used. */
  readonly from?: string;
  readonly revision?: number;
  readonly time?: string;
  /** Whether the target was read back and equals the source. A longer TTL counts as equal. */
  readonly verified?: boolean;
  /** The keys of the source that are missing or different in the target, as after writes of other clients. */
  readonly differing?: number;
  /** The other keys that the target has below the prefix. */
  readonly extra?: number;
  /** The number of tokens that were skipped because they are revoked. */
  readonly revoked?: number;
  /** The groups that were deleted after the backup, whose users and rights of tokens were left out. */
  readonly deleted_groups?: readonly string[];
  /** Whether an earlier attempt had already written keys. */
  readonly remembered?: boolean;
  /** False if the target's fencing tokens may be lower than the source's. Retry as an admin, after the upgrade, or when the bucket is back. */
  readonly revision_raised?: boolean;
  /** Whether another deployment has made the backup. */
  readonly other_deployment?: boolean;
  /** The replaced keys that had another content. Not counted with `exact`, or in a rollback to a time or revision. */
  readonly overwritten?: number;
  /** The revision at which the target's own backup has the overwritten values. */
  readonly undo_revision?: number;
  /** Whether the selected keys have changed in the source since its newest backup. */
  readonly source_changed?: boolean;
  /** Present if a restore has selected no key, or has used the backup of another group. */
  readonly warning?: string;
  /** Signs that the dump is incomplete or damaged. Only those that replace keys need `accept_loss`. */
  readonly losses?: readonly string[];
}
