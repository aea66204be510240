/** The catalog of a class or a state machine as backups, restores and reports use it: with its lists, failures and runs. */

import { bucketFailed, deleteUnlocked, listBucket, putText } from "./bucket.ts";
import { ignoringLock, maxCallKeys } from "../../support/platform/bucket-calls.ts";
import { isIdentifier } from "../../support/settings/env.ts";
import {
  backupForm,
  encodeName,
  maxBackups,
  type Notice,
  type ObjectBackup,
  type ObjectEntry,
  entryPositionOf,
  CatalogEntries,
  catalogIdOf,
  stampOf,
} from "../../node/catalog/entries.ts";

export interface ChangeNotice extends Notice {
  readonly round: number;
}

export interface FailedBackup extends Notice {
  readonly reason: string;
}

/** A backup of an object, or the record of its deletion. */
export interface ObjectFile {
  readonly key: string;
  readonly group: string;
  readonly timeMs: number;
  readonly reason: ObjectBackup["reason"] | "deleted";
}

/** A tour goes through the files of a class, and then through its entries. `after` is a group or a position, or empty. */
export interface TourPosition {
  readonly list: "files" | "entries";
  readonly after: string;
}

/** The last tour through a class. */
export interface TourState {
  readonly startMs: number;
  /** Null once it has ended. */
  readonly position: TourPosition | null;
  /** Whether it looks for objects that have never had a backup. */
  readonly adopts: boolean;
  /** Whether it is the first. Nodes without the bucket can still be running then, so the second one looks again. */
  readonly isFirst: boolean;
  /** Whether it has missed a part of the health registry in that search, so that the next one is due at once. */
  readonly hasGaps: boolean;
}

/** The work of one cron trigger on the class. */
export interface Run {
  /** When it last reported. */
  readonly timeMs: number;
  readonly saved: number;
  readonly hasEnded: boolean;
  /** The position after which the next trigger looks for lost backups. Missing at the start of the list. */
  readonly checkedTo?: string | undefined;
  /** The name of the binding under which a trigger has last published the class. */
  readonly publishedAs?: string | undefined;
  /** Release 0.10.0 drops it, and the next trigger then begins a first tour. */
  readonly tour?: TourState | undefined;
}

/** Stands in `inherited/` for a backup, if the object was accepted as empty. */
const acceptedId = "accepted";
const maxReasonLength = 300;
const noticeForm = /\/(\d{13})-(\w+)\/([^/]+)$/;

/** The record of a deletion sorts behind the backups, so it does not get in the way of a search for the first one. */
const deletionForm = /^deleted-(\d{13})$/;

const randomTag = (): string => crypto.randomUUID().slice(0, 8);

/** Each method throws `unavailable` if the bucket fails. */
export class BackupCatalog extends CatalogEntries {
  static of(bucket: R2Bucket, namespace: DurableObjectNamespace): BackupCatalog {
    return new BackupCatalog(bucket, catalogIdOf(namespace));
  }

  constructor(bucket: R2Bucket, id: string) {
    super(bucket, id, bucketFailed);
  }

  /** Returns them by their positions, in order. `prefix` is that of names, and `after` a position. */
  async entries(limit: number, prefix = "", after?: string): Promise<readonly (readonly [string, ObjectEntry])[]> {
    const names = `${this.folder}names/`;
    const options = { prefix: names + encodeName(prefix), ...(after !== undefined && { startAfter: names + after }) };
    const found = await listBucket(this.bucket, { ...options, include: ["customMetadata"] }, limit);
    return found.map(({ key, customMetadata }) => {
      const [position, text] = [key.slice(names.length), customMetadata?.["entry"]];
      // A tool that copies buckets can drop the metadata.
      const bare = { group: position.slice(position.indexOf(",") + 1), name: null, state: "present" } as const;
      return [position, text === undefined ? bare : (JSON.parse(decodeURI(text)) as ObjectEntry)];
    });
  }

  /** The oldest first. */
  async notices(limit: number, after?: Notice): Promise<readonly ChangeNotice[]> {
    const options = { prefix: `${this.folder}changed/`, ...(after && { startAfter: after.key }) };
    return (await listBucket(this.bucket, options, limit)).flatMap(({ key }) => {
      const [, stamp, round, group] = noticeForm.exec(key) ?? [];
      return group === undefined ? [] : { key, group, timeMs: Number(stamp), round: Number(round) };
    });
  }

  /**
   * Records a failed backup. Each failure has a key of its own, so a slow backup that began earlier can't delete it.
   */
  async addFailure(group: string, reason: string): Promise<void> {
    const metadata = { reason: encodeURI(reason.slice(0, maxReasonLength).toWellFormed()) };
    await putText(this.bucket, `${this.folder}failed/${group}/${randomTag()}`, "", metadata);
  }

  /** The longest untried first. */
  async failures(limit: number, ofGroup?: string): Promise<readonly FailedBackup[]> {
    const prefix = `${this.folder}failed/${ofGroup === undefined ? "" : `${ofGroup}/`}`;
    const found = await listBucket(this.bucket, { prefix, include: ["customMetadata"] }, limit);
    return found
      .map(({ key, uploaded, customMetadata }) => {
        const reason = decodeURI(customMetadata?.["reason"] ?? "");
        return { key, group: key.split("/").at(-2) ?? "", timeMs: uploaded.getTime(), reason };
      })
      .toSorted((one, other) => one.timeMs - other.timeMs);
  }

  newBackup(reason: ObjectBackup["reason"]): Omit<ObjectBackup, "bytes"> {
    const timeMs = Math.floor(Date.now());
    return { id: `${stampOf(timeMs)}-${reason}-${randomTag()}`, timeMs, reason, registry: this.id };
  }

  /**
   * Returns all files of the next objects in the bucket's order, each object's oldest first. `last` is the last of these objects, or
   * null at the end of the class.
   */
  async files(after: string): Promise<{ byGroup: Map<string, readonly ObjectFile[]>; last: string | null }> {
    const prefix = `${this.folder}backups/`;
    // The digit follows the slash in ASCII.
    const page = await listBucket(
      this.bucket,
      { prefix, ...(after && { startAfter: `${prefix}${after}0` }) },
      maxCallKeys,
    );
    const byGroup: Map<string, readonly ObjectFile[]> = Map.groupBy(this.filesIn(page), ({ group }) => group);
    const last = page[maxCallKeys - 1]?.key.slice(prefix.length).split("/", 1)[0] ?? null;
    if (last !== null && byGroup.has(last)) byGroup.set(last, await this.filesOf(last));
    return { byGroup, last };
  }

  /** The oldest first. */
  async filesOf(group: string): Promise<readonly ObjectFile[]> {
    return this.filesIn(await listBucket(this.bucket, { prefix: `${this.folder}backups/${group}/` }, maxBackups));
  }

  /** Skips foreign keys, so that they are never deleted. */
  private filesIn(listed: readonly R2Object[]): ObjectFile[] {
    const files = listed.flatMap(({ key }) => {
      const [group = "", ...rest] = key.slice(`${this.folder}backups/`.length).split("/");
      const [, stamp, reason = "deleted"] = backupForm.exec(rest.join("/")) ?? deletionForm.exec(rest.join("/")) ?? [];
      return stamp === undefined || !isIdentifier(group)
        ? []
        : { key, group, timeMs: Number(stamp), reason: reason as ObjectFile["reason"] };
    });
    return files.toSorted((one, other) => one.timeMs - other.timeMs);
  }

  /** Records that a user has deleted the object by this time, from which its backups get their `keepDays`. */
  async addDeletion(group: string, entry: ObjectEntry | undefined, timeMs: number): Promise<void> {
    await putText(this.bucket, `${this.folder}backups/${group}/deleted-${stampOf(timeMs)}`, "");
    if (entry !== undefined) await this.register({ ...entry, state: "deleted", isExpiring: true });
  }

  /** Deletes the other keys that name an object. Returns false if a bucket lock has kept one. */
  forget(group: string, entry: ObjectEntry | undefined): Promise<boolean> {
    // The hash leads to the entry, so it goes last.
    const names = [
      `inherited/${group}`,
      `names/${entry === undefined ? group : entryPositionOf(entry)}`,
      `hashes/${group}`,
    ];
    return deleteUnlocked(
      this.bucket,
      names.map((name) => this.folder + name),
    );
  }

  /** Whether the object was ever restored from a backup of another deployment. */
  async hasInherited(group: string): Promise<boolean> {
    return ![undefined, acceptedId].includes(await this.read<string>(`inherited/${group}`));
  }

  /** Whether the object was last restored from this backup of another deployment. */
  async hasInheritedFrom(group: string, { id }: ObjectBackup): Promise<boolean> {
    return (await this.read<string>(`inherited/${group}`)) === id;
  }

  /** Returns the time of the last such backup for each group. 0.5.0 stored no time, so that of the restore stands in. */
  async inherited(limit: number): Promise<ReadonlyMap<string, number>> {
    const prefix = `${this.folder}inherited/`;
    const found = await listBucket(this.bucket, { prefix, include: ["customMetadata"] }, limit);
    return new Map(
      found.map(({ key, uploaded, customMetadata }) => [
        key.slice(prefix.length),
        Number(customMetadata?.["time"] ?? uploaded.getTime()),
      ]),
    );
  }

  putInherited(group: string, { id, timeMs }: Pick<ObjectBackup, "id" | "timeMs">): Promise<void> {
    return putText(this.bucket, `${this.folder}inherited/${group}`, JSON.stringify(id), { time: String(timeMs) });
  }

  /** Health then no longer counts the object as left behind. */
  async putAccepted(group: string): Promise<void> {
    if (!(await this.hasInherited(group))) await this.putInherited(group, { id: acceptedId, timeMs: Date.now() });
  }

  lastRun(): Promise<Run | undefined> {
    return this.read("run");
  }

  /** No backup depends on it, so a lock may refuse it. */
  putRun(run: Run): Promise<void> {
    return putText(this.bucket, `${this.folder}run`, JSON.stringify(run)).catch(ignoringLock);
  }
}
