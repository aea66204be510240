/**
 * The operations on a replicated object as a whole: its status, its nodes, its export and its deletion.
 *
 * Users reach them as `stub.$admin`. Each replicated object is a Raft group of its own, so most of them pass on to the
 * library's functions for groups.
 */

import { ApiError, ignoring } from "../../group/base/errors.ts";
import { encodeCall } from "../codec/call-codec.ts";
import { getStream, putStream } from "../../group/backups/export-bucket.ts";
import { withRestoreMemory } from "../../group/backups/restore-memory.ts";
import { exportObject, exportStream } from "../transfer/export-stream.ts";
import type { ExportSource } from "../../group/backups/export-source.ts";
import { restoreObject, type ObjectRestoreChoice } from "../transfer/restore.ts";
import type { Target } from "../../group/base/target.ts";
import { sendResidence } from "../transfer/page-calls.ts";
import { bucketOf, readBackupStatus } from "../transfer/catalog-entry.ts";
import { type CommonAdmin, commonAdminOf, deleteUnlisted, type UsingTarget } from "../../group/admin.ts";
import type { WorkListOptions, WorkPage, WorkSelection } from "../../node/protocol/work.ts";
import { listWork, steerWork } from "../effects/work-calls.ts";

/** Each method can be called again after it has failed. */
export interface ObjectAdmin extends CommonAdmin {
  /**
   * Returns all rows, stored values, schedules, pending effects and the alarm as they were at one moment, in up to 32 MB.
   * It waits for another export of the object, and starts again if its node is lost.
   */
  export(): Promise<Uint8Array>;
  /** The same for an object of any size. Read the stream to its end, or cancel it. It fails if its node is lost. */
  exportStream(): Promise<ReadableStream<Uint8Array>>;
  /** Stores that stream in R2. If it fails, the key keeps its former content. */
  exportTo(bucket: R2Bucket, key: string): Promise<R2Object>;
  /**
   * Replaces the data with that of an export, and migrates it if it is of an earlier version. It creates a deleted
   * object again. A restore that fails has changed nothing, unless its error is `ambiguous`.
   *
   * The source is read up to four times, and is reopened if it breaks after the first reading. While a restore refuses
   * calls, the effects of other objects are retried, but those for a wrapped class get an error. After a restore into
   * another object, new schedules can reuse the ids of schedules that ran before the export. So if you store the id of
   * a schedule, delete it when its method runs.
   */
  restore(source: ExportSource, options?: ObjectRestoreChoice): Promise<void>;
  /** The same for an export in R2. */
  restoreFrom(bucket: R2Bucket, key: string, options?: ObjectRestoreChoice): Promise<void>;
  /** Returns a page of the object's alarm, schedules and effects. It needs no leader, and does not wake an idle object. */
  listWork(options?: WorkListOptions): Promise<WorkPage>;
  /**
   * Retries failed work now, and returns the number of items. An effect that was set aside returns to the end of its lane.
   * It takes one replicated write for up to 1,000 items.
   */
  retryWork(selection: Omit<WorkSelection, "pending">): Promise<{ readonly count: number }>;
  /** Cancels work in the same way. The `then` of an effect gets a failed result. An attempt that is under way may still succeed. */
  cancelWork(selection: WorkSelection): Promise<{ readonly count: number }>;
}

/**
 * @param usingData like `using`, but first moves an object whose data is still in its plain class, or refuses
 * @param isMoving whether a plain class may have the data
 */
export function adminOf(using: UsingTarget, usingData: UsingTarget, name?: string, isMoving = false): ObjectAdmin {
  const restore = (source: ExportSource, options?: ObjectRestoreChoice): Promise<void> =>
    usingData(async (target) => {
      const { effects, ...others } = { ...options };
      const [unknown] = Object.keys(others);
      if (unknown !== undefined) throw new ApiError("invalid_parameter", `Unknown option \`${unknown}\`. Use effects.`);
      await withRestoreMemory(() => restoreObject(target, source, { effects, name }));
    });
  const usingStarted: UsingTarget = (work) => usingData((target) => requireStart(target).then(() => work(target)));
  const erase = (target: Target): Promise<void> => deleteUnlisted(target, bucketOf(target.env));
  return {
    ...commonAdminOf(using, classProbe()),
    export: () => usingStarted(exportObject),
    exportStream: () => usingStarted((target) => exportStream(target)),
    exportTo: (bucket, key) => usingStarted((target) => putStream(bucket, key, () => exportStream(target))),
    restore,
    restoreFrom: (bucket, key, options) => restore(() => getStream(bucket, key), options),
    listWork: (options) => usingData((target) => listWork(target, options)),
    retryWork: (selection) => usingData((target) => steerWork(target, "retry", selection)),
    cancelWork: (selection) => usingData((target) => steerWork(target, "cancel", selection)),
    // The plain object would go on serving. But an object that has its data is deleted without a leader too.
    delete: async () => await (isMoving && !(await using(hasData)) ? usingData : using)(erase),
  };
}

/** Throws `awaits_restore` for an object whose export would be empty, because its data is elsewhere. */
async function requireStart(target: Target): Promise<void> {
  const { RAFT_BACKUPS: bucket, RAFT_JURISDICTION: jurisdiction } = target.env;
  if ((bucket ?? jurisdiction) === undefined || (await readBackupStatus(target)).state !== "absent") return;
  await sendResidence(target, { to: 0 });
}

/** A deletion that has begun counts too, because it must be completed. */
async function hasData(target: Target): Promise<boolean> {
  const status = await readBackupStatus(target, "stale").catch(ignoring("group_deleted"));
  return status === undefined || status.state === "present";
}

/** A read that any class answers, with which a recovery tests whether the group is alive. */
export function classProbe(): Uint8Array {
  return encodeCall({ method: "", args: [] });
}
