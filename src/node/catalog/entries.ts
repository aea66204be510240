/**
 * The keys by which the bucket of the backups knows the objects of one replicated class, or the groups of one state machine
 * (docs/internals/object-backups.md).
 *
 * A Worker can't list the objects of a class, and to ask each one for changes would wake them all. So each object
 * registers an entry in R2, and leaves a notice there at its first change after each backup. The cron trigger lists the
 * notices, and backs up those objects. Each backup begins a new round, so that a change during the backup gets a notice
 * with another key.
 *
 * An object is identified by the name of its Raft group. The position of an entry is its key below `names/`, by which
 * lists are sorted.
 */

import { ignoringLock, listKeys, retryBucket, writeText } from "../../support/platform/bucket-calls.ts";

export const objectsFolder = "_objects/";
export const backupReasons = ["plan", "manual", "before_restore"] as const;

export interface ObjectBackup {
  readonly id: string;
  readonly timeMs: number;
  readonly bytes: number;
  readonly reason: (typeof backupReasons)[number];
  /** The id of the catalog that has the backup. The name of the field is stored. */
  readonly registry: string;
}

export interface ObjectEntry {
  readonly group: string;
  /**
   * The name that the application has given the object. Null if the group is named after a hash of it, and the name
   * itself is unknown.
   */
  readonly name: string | null;
  /** The text of the id that this deployment gives to the name of a wrapped object. */
  readonly id?: string;
  /** A `moved` object has its data in the plain class. */
  readonly state: "present" | "deleted" | "moved";
  /** Set for a group of a user's state machine. */
  readonly isMachine?: true;
  /** Set for a deleted object whose deletion has its record among the backups. */
  readonly isExpiring?: true;
  readonly lastBackup?: ObjectBackup;
  /** The round of notices that the last backup has begun. Release 0.5.0 does not store this field. */
  readonly round?: number;
}

/** A key that says that an object needs a backup. It stays until a backup that began after it has succeeded. */
export interface Notice {
  readonly key: string;
  readonly group: string;
  readonly timeMs: number;
}

/**
 * The longest entry that is copied whole into the metadata of its key. A list returns that metadata, which can have 8
 * kB for each key (R2 docs, "Limits"). The name of a longer entry is only in the body.
 */
const maxListedLength = 4000;
export const maxBackups = 20_000;
const lossShownMs = 7 * 86_400_000;
export const backupForm = new RegExp(`^(\\d{13})-(${backupReasons.join("|")})-\\w+$`);

export const stampOf = (timeMs: number): string => String(Math.floor(timeMs)).padStart(13, "0");

/**
 * The key of an entry has at most this many characters of the object's name, because an R2 key is limited to 1,024
 * bytes.
 */
export const maxPrefixLength = 64;
export const encodeName = (name: string): string => encodeURIComponent(name.slice(0, maxPrefixLength).toWellFormed());

/** The key of an entry begins with its name, so that a list finds a prefix. */
export function entryPositionOf({ group, name }: ObjectEntry): string {
  return name === null || name === group ? group : `${encodeName(name)},${group}`;
}

/**
 * Returns the id of the catalog of a class in this deployment. It comes from the class's namespace, and each class of
 * each Worker has its own ids. So a copy of the Worker gets another folder, and a renamed binding does not.
 */
export function catalogIdOf(namespace: DurableObjectNamespace): string {
  return namespace.idFromName("deployment").toString().slice(0, 16);
}

/** The part of a catalog that a node reads and writes. */
export class CatalogEntries {
  readonly bucket: R2Bucket;
  readonly id: string;
  protected readonly folder: string;
  private readonly failed: (error: unknown) => never;

  /** @param failed gets each error of R2 that the retries have not overcome */
  constructor(bucket: R2Bucket, id: string, failed: CatalogEntries["failed"]) {
    this.bucket = bucket;
    this.id = id;
    this.folder = `${objectsFolder}${id}/`;
    this.failed = failed;
  }

  async entry(group: string): Promise<ObjectEntry | undefined> {
    const position = group.startsWith("sha256.") ? await this.read<string>(`hashes/${group}`) : undefined;
    return await this.read(`names/${position ?? group}`);
  }

  /** Keeps a known name and the last backup, unless they are given. Returns whether the object had an entry. */
  async register(given: ObjectEntry): Promise<boolean> {
    const known = await this.entry(given.group);
    const entry = { ...known, ...given, name: given.name ?? known?.name ?? null };
    if (entry.state !== "deleted") delete entry.isExpiring;
    if (JSON.stringify(entry) !== JSON.stringify(known)) await this.putEntry(entry, known?.name !== entry.name);
    return known !== undefined;
  }

  private async putEntry(entry: ObjectEntry, hasNewName: boolean): Promise<void> {
    const text = JSON.stringify(entry);
    const listed = encodeURI(text).length <= maxListedLength ? text : JSON.stringify({ ...entry, name: null });
    const position = entryPositionOf(entry);
    await this.put(`${this.folder}names/${position}`, text, { entry: encodeURI(listed) });
    if (position === entry.group) return;
    if (hasNewName) await this.put(`${this.folder}hashes/${entry.group}`, JSON.stringify(position));
    // A former leader's entry without the name can arrive after this one's first read. So each update removes it.
    await this.delete([`${this.folder}names/${entry.group}`]);
  }

  noticeOf(group: string, timeMs: number, round: number): Notice {
    return { key: `${this.folder}changed/${stampOf(timeMs)}-${round}/${group}`, group, timeMs };
  }

  /** A lock refuses only a notice that is there already. */
  async addNotice({ key }: Notice): Promise<void> {
    await this.put(key, "").catch(ignoringLock);
  }

  async has(key: string): Promise<boolean> {
    return (await this.call(() => this.bucket.head(key))) !== null;
  }

  /** Whether the bucket still has the file of an object's last backup. A lock can have kept that backup out of its entry. */
  async hasLastBackup({ group, lastBackup }: ObjectEntry): Promise<boolean> {
    if (lastBackup === undefined) return (await this.backups(group, 1)).length > 0;
    return await this.has(this.backupKey(group, lastBackup));
  }

  /**
   * Records that a key has disappeared from the bucket. The entries of idle objects may then be gone too, and nothing
   * else lists those objects.
   */
  async addLoss(): Promise<void> {
    // After a loss, many objects find it out at once.
    if ((await this.loss()) === undefined) await this.put(`${this.folder}lost`, "").catch(ignoringLock);
  }

  /** Undefined if no loss was found in the last days. Nothing shows when all objects are back, so the record expires. */
  async loss(): Promise<{ readonly key: string; readonly timeMs: number; readonly endMs: number } | undefined> {
    const key = `${this.folder}lost`;
    const timeMs = (await this.call(() => this.bucket.head(key)))?.uploaded.getTime() ?? -Infinity;
    return Date.now() < timeMs + lossShownMs ? { key, timeMs, endMs: timeMs + lossShownMs } : undefined;
  }

  backupKey(group: string, { id, registry }: Pick<ObjectBackup, "id" | "registry">): string {
    return `${objectsFolder}${registry}/backups/${group}/${id}`;
  }

  /** The newest first. With a limit, these are the oldest ones. */
  async backups(group: string, limit = maxBackups): Promise<readonly ObjectBackup[]> {
    const prefix = `${this.folder}backups/${group}/`;
    return (await listKeys(this.bucket, { prefix }, limit).catch(this.failed))
      .toReversed()
      .flatMap(({ key, size: bytes }) => {
        const [id = "", stamp, word] = backupForm.exec(key.slice(prefix.length)) ?? [];
        const reason = backupReasons.find((one) => one === word);
        return reason === undefined ? [] : { id, timeMs: Number(stamp), bytes, reason, registry: this.id };
      });
  }

  /** Takes up to 1,000 keys. */
  async delete(keys: readonly string[]): Promise<void> {
    if (keys.length > 0) await this.call(() => this.bucket.delete([...new Set(keys)]));
  }

  protected read<Value>(name: string): Promise<Value | undefined> {
    return this.call(async () => await (await this.bucket.get(this.folder + name))?.json<Value>());
  }

  private put(key: string, text: string, metadata?: Record<string, string>): Promise<void> {
    return writeText(this.bucket, key, text, metadata).catch(this.failed);
  }

  private call<Result>(call: () => Promise<Result>): Promise<Result> {
    return retryBucket(call).catch(this.failed);
  }
}
