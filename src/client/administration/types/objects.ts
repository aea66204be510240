/** The types of `RaftAdmin` for replicated objects. */

import type { CallOptions } from "../../transport/http.ts";
import type { GroupState, Health } from "./health.ts";

export interface ObjectClasses {
  /** False in a Worker that has only replicated classes or state machines. */
  readonly has_store: boolean;
  /** Without the bucket `RAFT_BACKUPS`, objects are neither listed nor backed up. */
  readonly has_bucket: boolean;
  /** What `RAFT_MAINTENANCE` has closed. */
  readonly maintenance: "store" | "all" | null;
  readonly classes: readonly ObjectClass[];
  /** The Durable Object bindings without a backup plan or registered objects, such as those of plain classes. */
  readonly other_bindings: readonly string[];
}

export interface ObjectClass {
  /** The name of its binding, such as `ROOM`. */
  readonly class: string;
  /** Whether the cron trigger backs up its objects. */
  readonly planned: boolean;
  /** How many objects the last cron trigger saved, how many have a failed backup, and how many now wait for one. */
  readonly last_run: {
    readonly time: string;
    readonly saved: number;
    readonly failed: number;
    readonly waiting: number;
    readonly failures: readonly (ObjectIdentity & { readonly reason: string })[];
  } | null;
  /** The objects whose newest data is in an earlier deployment, with the first 100 of them. */
  readonly left_behind: {
    readonly count: number;
    readonly objects: readonly (ObjectIdentity & {
      /**
       * `missing`: the object was never restored in this deployment. `changed`: it has changed in the earlier
       * deployment since the backup that was restored.
       */
      readonly reason: "missing" | "changed";
      /** Whether the object has changes in the earlier deployment that are in no backup. */
      readonly unsaved: boolean;
      readonly last_backup: ObjectBackup | null;
    })[];
  };
}

export interface ObjectIdentity {
  /** Null if the object has no name, or its name is unknown. */
  readonly name: string | null;
  /** The name of its Raft group. */
  readonly group: string;
}

/** The name of an object, or anything that has its group, such as an entry of `listObjects`. */
export type ObjectChoice = string | { readonly group: string };

export interface ObjectListOptions extends CallOptions {
  /** Lists only the names that begin with it. */
  readonly prefix?: string;
  /** `next` of the previous page. */
  readonly after?: string | undefined;
  /** The size of the page, from 1 to 1,000. Default 100. */
  readonly limit?: number | undefined;
}

export interface ObjectPage {
  readonly class: string;
  readonly objects: readonly ObjectSummary[];
  /** Pass it as `after` to get the next page. Null on the last page. */
  readonly next: string | null;
}

export interface ObjectSummary extends ObjectIdentity {
  /** `moved`: it has moved back to a plain class. `absent`: only its backups exist. */
  readonly state: "present" | "deleted" | "moved" | "absent";
  readonly last_backup: Pick<ObjectBackup, "id" | "time" | "size_bytes"> | null;
}

export interface ObjectState extends ObjectSummary, Pick<GroupState, "leader" | "quiescent" | "nodes"> {
  readonly class: string;
  /** Whether the cron trigger backs up the objects of its class. */
  readonly planned: boolean;
  /** Whether it has changed since its last backup. */
  readonly changed: boolean;
  readonly size_bytes: number | null;
  readonly health: Health | null;
  /** The newest one first. */
  readonly backups: readonly ObjectBackup[];
  /** The last backup of an earlier deployment, if the object has begun again without it. */
  readonly unrestored: ObjectBackup | null;
}

export interface ObjectBackup {
  readonly id: string;
  /** When it was made, in RFC 3339. */
  readonly time: string;
  /** The size of the backup in bytes. */
  readonly size_bytes: number;
  readonly reason: "plan" | "manual" | "before_restore";
  /** Whether another deployment has written it to the same bucket. */
  readonly other_deployment: boolean;
}

export interface ObjectBackupResult extends ObjectIdentity {
  readonly class: string;
  readonly backup: ObjectBackup;
}

export interface ObjectRestoreOptions extends CallOptions {
  /** The id of a backup. Default: the last backup. */
  readonly backup?: string;
  /** Selects the last backup up to this time, in RFC 3339. */
  readonly time?: string | undefined;
  /**
   * Whether to send or to drop the effects that were pending in the backup. Without it, such a backup is refused with
   * `effects_pending`, whose `facts` have their `count`, and the first 100 as `effects`.
   */
  readonly effects?: "send" | "drop" | undefined;
  /** Throws `precondition_failed` if the object has data here, or is deleted. */
  readonly if_absent?: boolean | undefined;
  /** Like `if_absent`, but takes an earlier deployment's backup that the object has not got yet. */
  readonly if_behind?: boolean | undefined;
  /** Only chooses the backup. */
  readonly dry_run?: boolean | undefined;
}

export interface ObjectRestoreResult extends ObjectIdentity, Pick<ObjectState, "unrestored"> {
  readonly class: string;
  /** The backup that was restored. */
  readonly restored: ObjectBackup;
  /**
   * The backup of the data that was replaced, if there is one. A repeated call returns the backup that its first
   * attempt made.
   */
  readonly saved: ObjectBackup | null;
  /** The backup that an earlier restore has made since `restored`. If this call repeats that restore, it has the lost writes. */
  readonly saved_earlier?: ObjectBackup;
}
