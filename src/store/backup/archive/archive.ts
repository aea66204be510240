/**
 * The backups of a group in an R2 bucket.
 *
 * A backup is a full copy of the keys at one revision, and what was recorded after it:
 *
 *     shop/20261224T180000Z/keys-000001.ndjson.gz   a part of the copy
 *     shop/20261224T180000Z/since-….ndjson.gz       the changes after a revision
 *     shop/20261224T180000Z/leases-….ndjson.gz      renewals of leases
 *     shop/20261224T180000Z/settings.json           the group's nodes and settings
 *     shop/restores/….json                          the progress of a restore, or the request of an unfinished one
 *     shop/deleted/…                                the epoch, the time and the deployment of a deletion of the group
 *
 * There is no index. `list` builds each `Backup` from the custom metadata of these objects.
 *
 * The folder belongs to a name, which a new group can take after the old one was deleted. So each backup records the
 * epoch of its group, and an archive shows either the current group's backups or the "former" ones. Operators may also
 * have deleted, copied or locked objects, which the code has to tolerate.
 */

import { decodedChunks } from "../../http/body/body-text.ts";
import { endedEarly } from "../../http/body/body.ts";
import { ApiError, ignoring } from "../../../group/base/errors.ts";
import { parseJson } from "../../../support/json/json.ts";
import {
  type Backup,
  type Changes,
  lastOf,
  type Moment,
  type BackupCheckpoint,
  readChanges,
  readProgress,
  readRenewalTimes,
  type Renewals,
  writeChanges,
  writeProgress,
  writeRenewalTimes,
} from "./backup.ts";
import { bucketFailed, callBucket, deleteUnlocked, listBucket, putText } from "../../../group/backups/bucket.ts";
import { bucketAttempts, ignoringLock } from "../../../support/platform/bucket-calls.ts";
import { type DumpedEntry, DumpReader } from "../format/dump.ts";
import { deriveMetadata, type Metadata, metadataIn, withMetadata } from "../format/file-metadata.ts";
import type { ImportCounts } from "../import/import-chunks.ts";
import type { GroupSetup } from "../restore/succession.ts";

/** Whether the copy was finished, and the bucket still has all of its parts. */
export function isWhole(backup: Backup): boolean {
  return backup.after === null && missingPart(backup) === null;
}

/** The number of the first part that the bucket has lost. */
function missingPart({ parts }: Backup): number | null {
  const at = parts.findIndex((name, position) => !name.endsWith(partFile(position + 1)));
  return at < 0 ? null : at + 1;
}

function partFile(number: number): string {
  return `/keys-${String(number).padStart(partDigits, "0")}.ndjson.gz`;
}

/** The record of a restore in the bucket, from which a retry continues if the restore was interrupted. */
export interface Restored {
  /** The id of the backup. `revision` and `timeMs` give the moment that is restored. */
  readonly id: string;
  readonly revision: number;
  readonly timeMs: number;
  /**
   * The time at which the restore began. `targetRevision` is the revision that the target, the group into which the
   * keys are restored, had at that time.
   */
  readonly startMs: number;
  readonly targetRevision: number;
  /**
   * The cluster time at which `targetRevision` was written, as in `Backup.stampMs`. Missing if release 0.2.0 wrote the
   * record.
   */
  readonly targetStampMs?: number | null;
  /** Missing in the record of 0.2.0. */
  readonly targetEpoch?: number;
  /**
   * The revision to which the restore raises its target before it writes keys, so that the target's revisions are above
   * the source's (`restore/succession.ts`). Missing in the record of 0.2.0.
   */
  readonly raisedTo?: number;
  /** Whether the target is known to have reached `raisedTo`. */
  readonly isRaised: boolean;
  /** The number of the backup's objects whose keys have been written to the target. */
  readonly parts: number;
  readonly counts?: ImportCounts;
}

/** All groups of this name up to `epoch` had been deleted by `timeMs`. */
export interface Deletion {
  readonly epoch: number;
  readonly timeMs: number;
  /** Identifies the deployment. Another one with this bucket has its own group of this name. */
  readonly owner: string;
}

const partDigits = 6;
/** The number of digits of 2^53, so that names have the order of revisions. */
const revisionDigits = 16;
/**
 * Matches the names that an archive writes in its folder. Other objects are ignored. The metadata would not rule them
 * out, because an operator's copy of an object under another name has the same metadata.
 */
const ownName =
  /^(?:\d{8}T\d{6}Z\/(?:(?:keys|since|leases)-\d+\.ndjson\.gz|(?:settings|matched|lost)\.json)|restores\/[^/]+\.json|deleted\/\d+-\d+-[^/]+)$/;

/** The group whose backups an archive shows. */
export interface Owner {
  /** The epoch of the group. A group that takes the name of a deleted one has a higher epoch. */
  readonly epoch: number;
  /**
   * The epoch of the last deleted group with this name. If it is given, the archive shows the backups of the deleted
   * groups instead of the current group's.
   */
  readonly formerEpoch?: number | undefined;
  /**
   * False if `epoch` may be too low, because the directory of groups or the group's nodes have not responded. The
   * backups of a deleted group could then pass for the current group's, so the archive deletes no backups.
   */
  readonly isCertain: boolean;
}

type Listed = Pick<R2Object, "key" | "size" | "customMetadata">;

export const otherBackupText = "Another backup of this group is in progress.";
const httpMetadata = { contentType: "application/gzip" };

export class Archive {
  /** See `Owner.epoch`. */
  readonly epoch: number;
  /** Whether it shows the backups of deleted groups with this name instead of the group's own. */
  readonly isFormer: boolean;
  readonly bucket: R2Bucket;
  /** The epoch of the last deleted group with this name, or 0. */
  private readonly formerEpoch: number;
  private readonly isCertain: boolean;
  private readonly group: string;
  private readonly folder: string;
  /** The cached listing of the folder, after `listOnce`. */
  private listing: readonly Listed[] | null = null;

  constructor(bucket: R2Bucket, group: string, { epoch, formerEpoch, isCertain }: Owner) {
    this.isCertain = isCertain;
    this.epoch = epoch;
    this.isFormer = formerEpoch !== undefined;
    this.formerEpoch = formerEpoch ?? 0;
    this.bucket = bucket;
    this.group = group;
    this.folder = `${group}/`;
  }

  /** Lists the folder now. Later lists cost no call, and show only the changes that this archive has made since. */
  async listOnce(): Promise<void> {
    this.listing = await this.described();
  }

  /** All backups, the newest first. */
  async list(): Promise<readonly Backup[]> {
    const all = await this.listAll();
    const ownEpoch = this.ownEpochIn(all);
    return all.filter(({ epoch, timeMs }) => this.shows(epochOfBackup(epoch, timeMs), ownEpoch));
  }

  /** Whether the bucket has later changes than those of a moment, which can't be restored because an object is missing. */
  async hasLostStatesAfter({ backup, timeMs }: Moment): Promise<boolean> {
    const later: Changes[] = [];
    const bare: string[] = [];
    const isRenamed = backup.otherGroup !== undefined;
    for (const object of await this.described()) {
      // Within this backup, an object of another group may have replaced one of its own.
      if (this.isOfOtherGroup(object) && !isRenamed && this.idOf(object.key) !== backup.id) continue;
      if (lacksMetadata(object)) bare.push(object.key);
      const changes = readChanges(object.key, object.customMetadata ?? {});
      if (changes !== null && changes.timeMs >= timeMs) later.push(changes);
    }
    // This listing is made after the one above, so it includes every backup that those objects belong to, even if a
    // backup is running meanwhile.
    const copies = (await this.listAll()).filter(({ after }) => after === null);
    const isLaterByName = (name: string): boolean => {
      const id = this.idOf(name);
      const continues = Number(/\/since-(\d+)/.exec(name)?.[1]) >= lastOf(backup).revision;
      if (id <= backup.id) return id === backup.id && continues;
      const startMs = timeOfId(id);
      return (continues || startMs > timeMs) && this.shows(epochOfBackup(null, startMs), this.ownEpochIn(copies));
    };
    if (bare.some(isLaterByName)) return true;
    return later.some((changes) => {
      const copy = copies.find(({ id }) => id === this.idOf(changes.name));
      if (copy === undefined) return this.shows(epochOfBackup(null, changes.timeMs), this.ownEpochIn(copies));
      return copy.id === backup.id && changes.revision > lastOf(copy).revision;
    });
  }

  /** Whether another group may have had the name, and was deleted, after the group of this backup. */
  isOfOlderNamesake({ epoch, timeMs }: Backup): boolean {
    return epochOfBackup(epoch, timeMs) < this.formerEpoch;
  }

  /** The epoch of the last group with this name that has a backup, or the owner's if that is higher. */
  async lastEpoch(): Promise<number> {
    return this.ownEpochIn(await this.listAll());
  }

  /** A backup proves that all groups with a lower epoch were deleted, even if the directory and the nodes have lost that. */
  private ownEpochIn(all: readonly Backup[]): number {
    return all.reduce((highest, { epoch }) => Math.max(highest, epoch ?? 0), this.epoch);
  }

  private shows(epoch: number, ownEpoch: number): boolean {
    const isOwn = epoch >= ownEpoch;
    return isOwn !== this.isFormer;
  }

  private idOf(name: string): string {
    return name.slice(this.folder.length).split("/", 1)[0] ?? "";
  }

  /** Identifies a new copy. Its id sorts like the time, and after all others. */
  async next(timeMs: number): Promise<Pick<Backup, "id" | "epoch">> {
    const all = await this.listAll();
    const [newest] = all;
    const newestMs = timeOfId(newest?.id ?? "");
    const id = new Date(Math.max(timeMs, newestMs + 1000)).toISOString().replaceAll(/[-:]|\.\d+/g, "");
    return { id, epoch: this.ownEpochIn(all) };
  }

  /** Throws an `ApiError` if a part of the copy is missing. */
  requireParts(backup: Backup): void {
    const missing = missingPart(backup);
    if (missing !== null) throw lost(this.partName(backup.id, missing));
  }

  /** Like `list`, but includes the backups of all groups that have had this name. */
  async listAll(): Promise<readonly Backup[]> {
    const backups = new Map<string, Backup>();
    const otherGroups = new Map<string, string | undefined>();
    for (const object of await this.usableObjects()) {
      const { key, size, customMetadata = {} } = object;
      const id = this.idOf(key);
      if (this.isOfOtherGroup(object)) otherGroups.set(id, customMetadata["group"]);
      const known = backups.get(id);
      const bytes = (known?.bytes ?? 0) + size;
      const recorded = readChanges(key, customMetadata);
      // Changes count only if the copy exists and they continue its last state, because no state is known after a gap.
      // If a later backup has filled a gap, that object reaches beyond the ones that follow it, so they are skipped.
      const reached = known === undefined ? -1 : lastOf(known).revision;
      if (known !== undefined && recorded !== null && recorded.since <= reached && reached < recorded.revision) {
        backups.set(id, { ...known, bytes, changes: [...known.changes, recorded] });
      }
      const renewed = readRenewalTimes(key, customMetadata);
      if (known !== undefined && renewed !== null) {
        backups.set(id, { ...known, bytes, renewals: [...known.renewals, renewed] });
      }
      const progress = readProgress(customMetadata);
      if (progress === null) continue;
      backups.set(id, { id, ...progress, parts: [...(known?.parts ?? []), key], bytes, changes: [], renewals: [] });
    }
    return [...backups.values()].map((backup) => ({ ...backup, otherGroup: otherGroups.get(backup.id) })).toReversed();
  }

  /** Objects of another group count only while this group has none, so that a renamed folder can be restored. */
  private async usableObjects(): Promise<readonly Listed[]> {
    const all = await this.described();
    const hasOwn = all.some(({ customMetadata }) => customMetadata?.["group"] === this.group);
    return hasOwn ? all.filter((object) => !this.isOfOtherGroup(object)) : all;
  }

  /** The objects of the folder in the order of their names, with the metadata that a copy may have lost. */
  private async described(): Promise<readonly Listed[]> {
    if (this.listing !== null) return this.listing;
    const all = new Map<string, Listed>();
    for (const object of await this.objects(this.folder)) {
      all.set(object.key, lacksMetadata(object) ? await this.recoverMetadata(object, all) : object);
    }
    return [...all.values()];
  }

  /**
   * Recovers the lost metadata of an object from its content. Writes it back if the bucket allows that, so that the
   * file is read only once.
   */
  private async recoverMetadata(object: R2Object, earlier: ReadonlyMap<string, Listed>): Promise<Listed> {
    const { key, size, etag } = object;
    const file = size > maxRecoveredBytes ? null : await this.bytes(key);
    if (file === null) return object;
    const ofPart = (number: number) => earlier.get(this.partName(this.idOf(key), number))?.customMetadata;
    const customMetadata =
      metadataIn(file) ?? (await deriveMetadata(key, file, ofPart).catch(ignoring("invalid_body", "too_large")));
    if (!customMetadata) return object;
    const options = { onlyIf: { etagMatches: etag }, customMetadata, httpMetadata };
    await this.put(key, file, options).catch(ignoring("unavailable"));
    return { key, size, customMetadata };
  }

  /** An object of 0.2.0 does not name its group. */
  private isOfOtherGroup({ customMetadata }: Listed): boolean {
    return (customMetadata?.["group"] ?? this.group) !== this.group;
  }

  /** Returns the name of the part. */
  async putPart(id: string, number: number, bytes: Uint8Array, progress: BackupCheckpoint): Promise<string> {
    const name = this.partName(id, number);
    await this.putNew(name, bytes, writeProgress(progress));
    return name;
  }

  async putChanges(id: string, bytes: Uint8Array, changes: Omit<Changes, "name">): Promise<void> {
    const name = `${this.folder}${id}/since-${String(changes.since).padStart(revisionDigits, "0")}.ndjson.gz`;
    await this.putNew(name, bytes, writeChanges(changes));
  }

  async putRenewals(id: string, bytes: Uint8Array, renewals: Omit<Renewals, "name">): Promise<void> {
    const name = `${this.folder}${id}/leases-${String(renewals.fromMs).padStart(revisionDigits, "0")}.ndjson.gz`;
    await this.putNew(name, bytes, writeRenewalTimes(renewals));
  }

  /** The text of an object. Throws an `ApiError` if it is gone or can't be decoded. */
  async *text(name: string): AsyncGenerator<string, void> {
    const stream: ReadableStream<Uint8Array> | null = (await callBucket(() => this.bucket.get(name)))?.body ?? null;
    if (stream === null) throw lost(name);
    try {
      yield* decodedChunks(stream, false, "The object is not text.");
    } catch (error) {
      throw aboutObject(name, error);
    }
  }

  /** The keys in an object. Throws an `ApiError` if it is gone, and at its end if it is damaged. */
  async *entries(name: string): AsyncGenerator<readonly DumpedEntry[], void> {
    const dump = new DumpReader(this.text(name), Date.now());
    try {
      yield* dump.entries();
    } catch (error) {
      throw aboutObject(name, error);
    }
    if (!dump.isVerified) throw damaged(name);
  }

  /** The nodes and settings of the group when the backup was last continued. Null for a backup of 0.2.0. */
  async setup(id: string): Promise<GroupSetup | null> {
    return await this.json<GroupSetup>(`${id}/settings.json`);
  }

  /**
   * Stores the group's nodes and settings. Returns false if a bucket lock prevents the earlier ones from being
   * replaced.
   */
  async putSetup(id: string, setup: GroupSetup): Promise<boolean> {
    const saved = await this.setup(id).catch(ignoring("invalid_body"));
    if (JSON.stringify(setup) === JSON.stringify(saved)) return true;
    return (await this.putJson(`${id}/settings.json`, setup).then(() => true, ignoringLock)) ?? false;
  }

  /** Identifies the state of the group whose keys last matched those of a backup. Null if there was no comparison. */
  async matched(id: string): Promise<string | null> {
    return await this.json<string>(`${id}/matched.json`);
  }

  async putMatched(id: string, mark: string): Promise<void> {
    await this.putJson(`${id}/matched.json`, mark);
  }

  /** Whether a later group of this name is known not to continue the backup. A backup that has grown since is not lost. */
  async isMarkedLost(backup: Backup): Promise<boolean> {
    return (await this.json<number>(`${backup.id}/lost.json`)) === lastOf(backup).revision;
  }

  async markLost(backup: Backup): Promise<void> {
    if (await this.isMarkedLost(backup)) return;
    await this.putJson(`${backup.id}/lost.json`, lastOf(backup).revision);
  }

  /** The progress of the restore that has last begun under this name. Null for a new one. */
  async restored(name: string): Promise<Restored | null> {
    const path = `restores/${name}.`;
    const paths = (await this.objects(this.folder + path)).map(({ key }) => key.slice(this.folder.length));
    const own = paths.filter((one) => /^(?:\d+\.)?json$/.test(one.slice(path.length)));
    const records = (await Promise.all(own.map((one) => this.json<Restored>(one)))).filter((one) => one !== null);
    return records.toSorted((one, other) => other.startMs - one.startMs || other.parts - one.parts)[0] ?? null;
  }

  /** If an earlier attempt has left only its record, a bucket lock may protect that. The new one then lies beside it. */
  async beginRestore(name: string, begun: Restored): Promise<void> {
    const isStored = await this.putRestored(name, begun).then(() => true, ignoringLock);
    if (isStored !== true) await this.putRestored(`${name}.${begun.startMs}`, begun);
  }

  async putRestored(name: string, restored: Restored): Promise<void> {
    await this.putJson(`restores/${name}.json`, restored);
  }

  async deleteRestored(names: readonly string[]): Promise<void> {
    await this.deleteAll(names.map((name) => ({ key: `${this.folder}restores/${name}.json` })));
  }

  /** The ids of the backups that restores have used since a time. */
  async restoredSince(sinceMs: number): Promise<ReadonlySet<string>> {
    const ids = new Set<string>();
    for (const { key, uploaded } of await this.objects(`${this.folder}restores/`)) {
      if (uploaded.getTime() < sinceMs) continue;
      const restored = await this.json<Restored>(key.slice(this.folder.length)).catch(ignoring("invalid_body"));
      if (restored) ids.add(restored.id);
    }
    return ids;
  }

  /** Deletes the records of restores that began before a time. */
  async forgetRestores(beforeMs: number): Promise<void> {
    if (this.listing?.some(({ key }) => key.startsWith(`${this.folder}restores/`)) === false) return;
    const all = await this.objects(`${this.folder}restores/`);
    await this.deleteAll(all.filter(({ uploaded }) => uploaded.getTime() < beforeMs).toSorted(byUpload));
  }

  async deletions(owner: string): Promise<readonly Deletion[]> {
    return (await this.described()).flatMap(({ key }) => {
      const [, epoch, timeMs, by] = /^deleted\/(\d+)-(\d+)-(.+)$/.exec(key.slice(this.folder.length)) ?? [];
      return by === owner ? { epoch: Number(epoch), timeMs: Number(timeMs), owner } : [];
    });
  }

  addDeletion(deletion: Deletion): Promise<void> {
    return putText(this.bucket, this.deletionKey(deletion), "");
  }

  async forgetDeletions(deletions: readonly Deletion[]): Promise<void> {
    await this.deleteAll(deletions.map((one) => ({ key: this.deletionKey(one) })));
  }

  private deletionKey({ epoch, timeMs, owner }: Deletion): string {
    return `${this.folder}deleted/${epoch}-${timeMs}-${owner}`;
  }

  /**
   * Deletes a backup. Does nothing if the epoch is uncertain, because the backup may then be that of a deleted group.
   */
  async delete(id: string): Promise<void> {
    if (!this.isCertain) return;
    const own = (await this.objects(`${this.folder}${id}/`)).filter((object) => !this.isOfOtherGroup(object));
    // The newest object is deleted first. A bucket lock on it ends last, so a backup that is still locked stays whole.
    // The first part is deleted last, so that an interrupted deletion is found again.
    const later = own.slice(1).toSorted(byUpload);
    const steps = [later.slice(-1), later.slice(0, -1), own.slice(0, 1)];
    for (const step of steps) if (!(await this.deleteAll(step))) return;
  }

  /** Null if the object is missing. Throws an `ApiError` if it is damaged. */
  private async json<Value>(path: string): Promise<Value | null> {
    const found = await this.bytes(this.folder + path);
    if (found === null) return null;
    const value = parseJson(found);
    if (value === undefined) throw damaged(this.folder + path);
    return value as Value;
  }

  private putJson(path: string, value: unknown): Promise<void> {
    return putText(this.bucket, this.folder + path, JSON.stringify(value));
  }

  private bytes(name: string): Promise<Uint8Array | null> {
    return callBucket(async () => {
      const found = await this.bucket.get(name);
      return found && new Uint8Array(await found.arrayBuffer());
    });
  }

  private partName(id: string, number: number): string {
    return `${this.folder}${id}${partFile(number)}`;
  }

  /**
   * Stores an object that must not exist yet. Such objects are never overwritten, so two concurrent backups can't mix
   * their states.
   */
  private async putNew(key: string, compressed: Uint8Array, metadata: Metadata): Promise<void> {
    const customMetadata = { ...metadata, group: this.group };
    const bytes = withMetadata(compressed, customMetadata);
    await this.putUnlessTaken(key, bytes, customMetadata);
    this.listing &&= this.listing
      .filter((object) => object.key !== key)
      .concat({ key, size: bytes.length, customMetadata })
      .sort((one, other) => (one.key < other.key ? -1 : 1));
  }

  /**
   * Writes an object unless its name is taken, and throws `overloaded` if another backup has taken it. An unusable
   * object under that name is replaced. The error of a bucket lock is thrown only if the lock prevents that.
   */
  private async putUnlessTaken(name: string, bytes: Uint8Array, customMetadata: Metadata): Promise<void> {
    const putIf = (onlyIf: R2Conditional) => this.put(name, bytes, { onlyIf, customMetadata, httpMetadata });
    if (await putIf({ etagDoesNotMatch: "*" }).catch(ignoringLock)) return;
    for (const object of await this.objects(name)) {
      // An attempt that has reported an error may have stored it.
      const isEqual = Object.entries(customMetadata).every(([field, text]) => object.customMetadata?.[field] === text);
      if (isEqual && object.size === bytes.length) return;
      // An object without metadata, or one of another group, would block all further backups if it kept the name.
      const isUnusable = lacksMetadata(object) || this.isOfOtherGroup(object);
      if (isUnusable && (await putIf({ etagMatches: object.etag }))) return;
    }
    throw new ApiError("overloaded", otherBackupText);
  }

  private put(name: string, value: Uint8Array, options: R2PutOptions): Promise<R2Object | null> {
    return callBucket(() => this.bucket.put(name, value, options), bucketAttempts.large);
  }

  /**
   * Returns false if a bucket lock protects one of the objects. That object stays until a later backup finds it
   * unlocked.
   */
  private async deleteAll(objects: readonly Pick<Listed, "key">[]): Promise<boolean> {
    const names = objects.map(({ key }) => key);
    if (!(await deleteUnlocked(this.bucket, names))) return false;
    this.listing &&= this.listing.filter(({ key }) => !names.includes(key));
    return true;
  }

  /** Skips foreign objects, so that they are neither used nor deleted. */
  private async objects(prefix: string): Promise<readonly R2Object[]> {
    const all = await listBucket(this.bucket, { prefix, include: ["customMetadata"] }, Infinity);
    return all.filter(({ key }) => ownName.test(key.slice(this.folder.length)));
  }
}

/** Several times the size of a part. A larger file might not fit in memory. */
const maxRecoveredBytes = 16 * 1024 * 1024;

function byUpload(one: R2Object, other: R2Object): number {
  return one.uploaded.getTime() - other.uploaded.getTime();
}

function timeOfId(id: string): number {
  return Date.parse(id.replace(/^(.{4})(..)(..)T(..)(..)/, "$1-$2-$3T$4:$5:")) || 0;
}

/** An object that was downloaded and uploaded again has lost its metadata. */
function lacksMetadata({ key, customMetadata }: Listed): boolean {
  return key.endsWith(".gz") && customMetadata?.["time"] === undefined;
}

/**
 * An epoch is the second at which the group was created. If a backup has recorded none, its own time is used instead.
 */
function epochOfBackup(epoch: number | null, timeMs: number): number {
  return epoch ?? timeMs / 1000;
}

function lost(name: string): ApiError {
  return new ApiError("not_found", `The object ${name} of the backup is missing.`);
}

export function damaged(name: string): ApiError {
  const advice =
    "Restore an earlier state with time or revision. To back up the group anew, first move the object out of the bucket.";
  return new ApiError("invalid_body", `The object ${name} of the backup is damaged. ${advice}`);
}

/**
 * Rewords an error from reading an object. The decoders also serve imports, so they report damage as an invalid request
 * body.
 */
function aboutObject(name: string, error: unknown): unknown {
  if (!(error instanceof ApiError) || error.code !== "invalid_body") return error;
  // The connection to the bucket broke, so the object may be intact.
  return error.message === endedEarly ? bucketFailed(error) : damaged(name);
}
