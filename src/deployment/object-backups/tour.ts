/**
 * Goes through all files and entries of a class in the bucket, to delete what has expired (docs/internals/object-backups.md).
 *
 * Notices lead a trigger only to the objects that change. The "tour" covers the others. It reads lists of a thousand keys, and
 * calls no object that is quiet and has its backup. It can take several triggers, and each of its steps can be repeated.
 *
 * It also compares the bucket with the health registry of the class. An object that only the bucket has may have been deleted.
 * An object that only the health registry has may have been idle since before the bucket was bound.
 */

import { askMonitor } from "../../group/base/monitor.ts";
import { deleteUnlocked } from "../../group/backups/bucket.ts";
import { dayMs } from "../../group/backups/horizon.ts";
import type { ObjectFile, TourPosition } from "../../group/backups/catalog.ts";
import { returning } from "../../group/base/errors.ts";
import type { Target } from "../../group/base/target.ts";
import { clientOf } from "../../group/client/binding-clients.ts";
import type { ObjectEntry } from "../../node/catalog/entries.ts";
import { type RegisteredGroup, type RegistryReport, startSteps } from "../../node/protocol/registry.ts";
import { classTarget } from "../../classes/calls/deployment.ts";
import { dropName } from "../../classes/calls/id-index.ts";
import { idOf } from "../../classes/calls/ids.ts";
import { backupTimeoutMs } from "../../store/backup/archive/schedule.ts";
import { mapInLanes } from "../../support/memory/lanes.ts";
import { ignoringLock, maxCallKeys } from "../../support/platform/bucket-calls.ts";
import { type ObjectClass, relativesOf } from "../lookup/classes.ts";
import { ended, isRegular, superseded } from "./expiry.ts";
import { findKind } from "./lookup.ts";

export interface TourHost {
  readonly horizonMs: number;
  /** Whether to look for objects without a backup. Later objects register by themselves. */
  readonly adopts: boolean;
  readonly lanes: number;
  /** Whether the trigger may begin further work. */
  hasTime(): boolean;
  /** Backs an object up, unless this trigger has already tried that. */
  backUp(group: string): Promise<void>;
}

/** The longest time between the backup before a restore and a backup that a trigger makes while the restore runs. */
const restoreMs = 3_600_000;

export class Tour {
  /** Whether the health registry has missed a call, so that objects may have been overlooked. */
  hasGaps = false;
  private readonly found: ObjectClass;
  private readonly host: TourHost;

  constructor(found: ObjectClass, host: TourHost) {
    this.found = found;
    this.host = host;
  }

  /** Works through one page, and returns the next position, or null at the end. If time runs out, the position stays. */
  async step(position: TourPosition): Promise<TourPosition | null> {
    const { list, after } = position;
    const last = await (list === "files" ? this.throughFiles(after) : this.throughEntries(after));
    if (!this.host.hasTime()) return position;
    if (last !== null) return { list, after: last };
    return list === "files" ? { list: "entries", after: "" } : null;
  }

  private async throughFiles(after: string): Promise<string | null> {
    const { catalog } = this.found;
    const { byGroup, last } = await catalog.files(after);
    const registered = await this.registeredAround([after, ...byGroup.keys()], last === null);
    const due: ObjectFile[] = [];
    const [newcomers, others] = [[] as string[], [] as string[]];
    for (const [group, files] of byGroup) {
      const [replaced, deleted] = [superseded(files, this.host.horizonMs), ended(files, this.host.horizonMs)];
      const isReplaced = files.slice(deleted.length).some(isRegular);
      due.push(...(isReplaced && deleted.length > replaced.length ? deleted : replaced));
      if (needsLook(files, deleted, isReplaced, registered?.has(group) ?? true)) others.push(group);
    }
    await this.delete(due);
    await this.each(others, (group) => this.look(group, byGroup.get(group) ?? [], registered?.has(group) ?? true));
    if (this.host.adopts) {
      // The bucket sorts a name as if a slash followed it, so an object at the edge can have files on another page.
      const end = last === null ? null : [...byGroup.keys()].reduce((one, other) => (one > other ? one : other));
      newcomers.push(...(registered ?? []).values().filter((one) => one > after && (end === null || one <= end)));
    }
    await this.each(newcomers, async (group) => {
      if (!byGroup.has(group) && (await catalog.backups(group, 1)).length === 0) await this.host.backUp(group);
    });
    return last;
  }

  /** Finds the deleted objects without a record of that: those of release 0.10.0, and those that a backup has come across. */
  private async throughEntries(after: string): Promise<string | null> {
    const { catalog } = this.found;
    const page = await catalog.entries(maxCallKeys, "", after === "" ? undefined : after);
    const deleted = page.filter(([, { state, isExpiring }]) => state === "deleted" && isExpiring !== true);
    await this.each(deleted, async ([, { group }]) => await this.confirmDeletion(group, await catalog.filesOf(group)));
    return page[maxCallKeys - 1]?.[0] ?? null;
  }

  private async look(group: string, files: readonly ObjectFile[], isRegistered: boolean): Promise<void> {
    const deleted = ended(files, this.host.horizonMs);
    if (deleted.length > 0 && !files.slice(deleted.length).some(isRegular)) {
      return await this.purge(group, files, deleted);
    }
    if (!(await this.confirmDeletion(group, files))) return;
    if (!isRegistered) {
      // So that the next tour need not ask again.
      const kind = (await findKind(this.found, group)).marks.isMachine === true ? "machine" : "object";
      await this.report({ group, state: "served", step: startSteps.tables, kind });
    }
    if (isStuck(files)) await this.host.backUp(group);
  }

  /** Records the deletion of an object if its nodes confirm it. Returns whether the object exists. */
  private async confirmDeletion(group: string, files: readonly ObjectFile[]): Promise<boolean> {
    const { catalog } = this.found;
    const [timeMs, entry] = [Date.now(), await catalog.entry(group)];
    const state = await this.existence(group, entry);
    // The restore of a state machine can erase its nodes too, and may have ended before it created them again.
    const lastMs = files.at(-1)?.timeMs ?? 0;
    const mayBeRestoring =
      entry?.isMachine === true &&
      files.some((one) => one.reason === "before_restore" && one.timeMs > lastMs - restoreMs);
    if (state === "deleted" && !mayBeRestoring) await catalog.addDeletion(group, entry, timeMs).catch(ignoringLock);
    return state === "present";
  }

  /** Deletes the last backup of a deleted object, and with the last file its name. */
  private async purge(group: string, files: readonly ObjectFile[], deleted: readonly ObjectFile[]): Promise<void> {
    const { catalog } = this.found;
    const entry = await catalog.entry(group);
    const state = await this.existence(group, entry ?? { state: "deleted" });
    if (state === "present") {
      // It was created again. If it has data, it first needs a backup of its own.
      const status = await (await findKind(this.found, group)).status(this.targetOf(group), "stale").catch(returning());
      if (status instanceof Error || status.isHalfRestored) return;
      if (status.state !== "absent") return await this.host.backUp(group);
      // The nodes of an object that was restored and then lost have no data either.
      if (entry?.state === "present") return;
    } else if (state !== "deleted") return;
    // The record of the deletion goes last, so that the next tour finds an interrupted purge.
    if (!(await this.delete(deleted.slice(0, -1)))) return;
    const isLast = deleted.length === files.length;
    if (isLast && !(await this.forget(group, entry, state === "deleted"))) return;
    await this.delete(deleted.slice(-1));
  }

  /** Removes an object's name from the library's records. Returns false if one of them is out of reach. */
  private async forget(group: string, entry: ObjectEntry | undefined, isGone: boolean): Promise<boolean> {
    const { catalog, env } = this.found;
    if (isGone && entry?.isMachine !== true && typeof entry?.name === "string") {
      const id = entry.id ?? String(idOf(env.RAFT_NODE, entry.name));
      if ((await dropName({ ...this.targetOf(group), group: id }).catch(returning())) instanceof Error) return false;
    }
    if (isGone && !(await this.report({ group, state: "deleted" }))) return false;
    // Without its entry, the object would count as left behind by an earlier deployment, and be restored from there.
    for (const relative of await relativesOf(this.found)) {
      if (relative.isEarlier && (await relative.catalog.entry(group))?.state === "present") return true;
    }
    return await catalog.forget(group, entry);
  }

  /** Nodes that have lost their storage have also lost the deletion, which only the entry then shows. */
  private async existence(group: string, entry: Pick<ObjectEntry, "state"> | undefined): Promise<string> {
    const target = this.targetOf(group);
    const state = await clientOf(target).existence(target).catch(returning());
    if (state instanceof Error) return "unknown";
    return state === "unused" && entry?.state === "deleted" ? "deleted" : state;
  }

  /** Returns the objects of the health registry from the first of these names to the last. Undefined if it does not respond. */
  private async registeredAround(groups: readonly string[], toEnd: boolean): Promise<ReadonlySet<string> | undefined> {
    const [names, sorted] = [new Set<string>(), groups.toSorted()];
    for (let after = sorted[0]?.slice(0, -1) ?? ""; ;) {
      const call = { kind: "groups", after, limit: maxCallKeys, onlyFaults: false } as const;
      const page = await askMonitor<readonly RegisteredGroup[]>(this.found.env, call, backupTimeoutMs);
      this.hasGaps ||= page === undefined;
      if (page === undefined) return undefined;
      for (const { group } of page) names.add(group);
      after = page.at(-1)?.group ?? "";
      if (page.length < maxCallKeys || (!toEnd && after >= (sorted.at(-1) ?? ""))) return names;
    }
  }

  private async report(report: RegistryReport): Promise<boolean> {
    return (await askMonitor(this.found.env, { kind: "reports", reports: [report] })) !== undefined;
  }

  /** Returns false if a bucket lock has kept a file. */
  private delete(files: readonly ObjectFile[]): Promise<boolean> {
    const keys = files.toSorted((one, other) => one.timeMs - other.timeMs).map(({ key }) => key);
    return deleteUnlocked(this.found.catalog.bucket, keys);
  }

  private async each<Item>(items: readonly Item[], work: (item: Item) => Promise<unknown>): Promise<void> {
    await mapInLanes(items, async (item) => this.host.hasTime() && (await work(item)), { maxLanes: this.host.lanes });
  }

  private targetOf(group: string): Target {
    return classTarget(this.found.env, group, backupTimeoutMs);
  }
}

/** Whether the files alone don't show what is to be done. */
function needsLook(
  files: readonly ObjectFile[],
  deleted: readonly ObjectFile[],
  isReplaced: boolean,
  isRegistered: boolean,
): boolean {
  if (deleted.length > 0 && !isReplaced) return true;
  return files.at(-1)?.reason !== "deleted" && (!isRegistered || isStuck(files));
}

/** Whether a restore has saved the object and then changed nothing, so that no later backup lets the earlier ones expire. */
function isStuck(files: readonly ObjectFile[]): boolean {
  const last = files.at(-1);
  return files.length > 1 && last?.reason === "before_restore" && Date.now() - last.timeMs > dayMs / 2;
}
