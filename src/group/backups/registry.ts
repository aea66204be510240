/** The registry of a class or a state machine as backups, restores and reports use it: with its lists, failures and runs. */

import { bucketFailed, listBucket, putText } from "./bucket.ts";
import { ignoringLock } from "../../support/platform/bucket-calls.ts";
import {
  encodeName,
  type Notice,
  type ObjectBackup,
  type ObjectEntry,
  RegistryEntries,
  registryIdOf,
  stampOf,
} from "../../node/registry/entries.ts";

export interface ChangeNotice extends Notice {
  readonly round: number;
}

export interface FailedBackup extends Notice {
  readonly reason: string;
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
}

const maxReasonLength = 300;
const noticeForm = /\/(\d{13})-(\w+)\/([^/]+)$/;

const randomTag = (): string => crypto.randomUUID().slice(0, 8);

/** Each method throws `unavailable` if the bucket fails. */
export class Registry extends RegistryEntries {
  static of(bucket: R2Bucket, namespace: DurableObjectNamespace): Registry {
    return new Registry(bucket, registryIdOf(namespace));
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

  /** Whether the object was ever restored from a backup of another deployment. */
  async hasInherited(group: string): Promise<boolean> {
    return (await this.read(`inherited/${group}`)) !== undefined;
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

  putInherited(group: string, { id, timeMs }: ObjectBackup): Promise<void> {
    return putText(this.bucket, `${this.folder}inherited/${group}`, JSON.stringify(id), { time: String(timeMs) });
  }

  lastRun(): Promise<Run | undefined> {
    return this.read("run");
  }

  /** No backup depends on it, so a lock may refuse it. */
  putRun(run: Run): Promise<void> {
    return putText(this.bucket, `${this.folder}run`, JSON.stringify(run)).catch(ignoringLock);
  }
}
