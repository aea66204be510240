/**
 * Raises the revisions of a group above those of the export or the dump of etcd that an administrator imports.
 *
 * If a group takes over the keys of another store, its revisions must continue above the source's. Otherwise it would
 * issue fencing tokens and ETags that clients have already seen. `restore/succession.ts` explains this "raise" for
 * restores from the bucket. `POST /import` has the additional problem that it reads its file only once, so the source's
 * revision may be unconfirmed until the end. It calls `begin` before the first write, and `finish` after the last.
 */

import { ignoring } from "../../../group/base/errors.ts";
import type { StoreClient } from "../../service/store.ts";
import type { DumpedEntry } from "../format/dump.ts";
import { backUpPendingChanges } from "../restore/pending-changes.ts";
import { isUnused, raisedRevision, raiseRevision, skipTo } from "../restore/succession.ts";
import { changeRecords, recording } from "../restore/target-records.ts";

/**
 * Returns the source's revision, and whether the part of the dump that was read has confirmed it. Returns null if no
 * raise is wanted.
 */
export type SourceRevision = () => { readonly revision: number; readonly isCertain: boolean } | null;

/**
 * Performs the raise for one import. An export states its revision in the first line, but the checksum that confirms it
 * is in the last line. A raise can't be undone, so it uses the export's revision only after that confirmation.
 */
export class ExportSuccession {
  private readonly store: StoreClient;
  private readonly source: SourceRevision;
  private hasBegun = false;
  /**
   * Whether `begin` has raised a group that has backups. `finish` must then back the group up again
   * (`backUpPendingChanges`).
   */
  private needsBackup = false;

  constructor(store: StoreClient, source: SourceRevision) {
    this.store = store;
    this.source = source;
  }

  /**
   * Call it before keys are written. A group without keys or history is raised at once. Its new revision is derived
   * from the clock, and so does not depend on the export's unconfirmed revision.
   *
   * @param first the first entry of the dump
   */
  async begin(first: DumpedEntry | undefined, ifAbsent: boolean): Promise<void> {
    const [{ store }, dump] = [this, this.source()];
    if (this.hasBegun || dump === null || !administersGroup(store)) return;
    this.hasBegun = true;
    const status = await store.query("status", { kind: "status" });
    // The import's writes can push old revisions out of the history, which may have the only copy of the values that
    // they replace. So the group is backed up first.
    const hasBackup = isUnused(status) ? undefined : await backUpPendingChanges(store).catch(ignoring("unavailable"));
    const [{ revision }, isBehind] = [dump, status.revision < dump.revision];
    if (isUnused(status) && isBehind) await raiseRevision(store.cluster, store.target, raisedRevision(0));
    if (first?.source?.group === undefined || !dump.isCertain) return;
    const prefix = first.key.subarray(0, first.prefixBytes);
    const origin = first.source.group === store.target.group && !isBehind ? "past" : "foreign";
    // A key that is written before the raise can get a revision that it had in the source, where an old entity tag would match it.
    if (origin === "foreign" && hasBackup !== undefined) {
      await (prefix.length === 0 ? raiseRevision : skipTo)(store.cluster, store.target, raisedRevision(revision));
      this.needsBackup = hasBackup;
    }
    await changeRecords(store, (marks) =>
      recording(marks, { prefix, origin, revision, targetRevision: status.revision, ifAbsent }),
    );
  }

  /** Call it when the whole dump is written. Returns false if the revisions have to stay below those of the export. */
  async finish(): Promise<boolean> {
    const [{ store }, dump] = [this, this.source()];
    if (dump?.isCertain !== true) return true;
    const tryBackup = (): Promise<boolean | undefined> => backUpPendingChanges(store).catch(ignoring("unavailable"));
    if (this.needsBackup) await tryBackup();
    const { revision } = await store.query("status", { kind: "status" });
    if (revision >= dump.revision) return true;
    if (!administersGroup(store)) return false;
    // An import must succeed even while the bucket fails. But the history may then have the only copy of the latest
    // states, so the group is not raised.
    const hasBackup = await tryBackup();
    if (hasBackup === undefined) return false;
    await raiseRevision(store.cluster, store.target, raisedRevision(dump.revision));
    if (hasBackup) await tryBackup();
    return true;
  }
}

export function administersGroup({ target: { access } }: StoreClient): boolean {
  return access === undefined || (access.role === "admin" && access.reads === null);
}
