/** A bucket in memory, with what backups need of R2: its calls, its temporary errors, its locks and its lifecycle rules. */

import { concatenate } from "../../../src/support/bytes/records.ts";

interface Stored {
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly customMetadata: Record<string, string>;
  readonly uploaded: Date;
  readonly etag: string;
}

/** Covers the keys that begin with a prefix. An age is the time since the last write of a key. */
interface Rule {
  readonly prefix: string;
  readonly ageMs: number;
}

/** `before`: the call fails without an effect. `after`: it takes effect, and its response is lost. */
export type Failure = { readonly when: "before" | "after"; readonly message: string } | undefined;

/** R2 docs, "Error codes". The runtime throws the one with the code 0 for a failed response without R2's error header. */
export const temporaryErrors = [
  "We encountered an internal error. Please try again. (10001)",
  "Service is temporarily unavailable. (10043)",
  "Unspecified error (0)",
  "Client disconnected before request completed. (10054)",
  "Provided checksum does not match the uploaded content. (10037)",
] as const;

const minPartBytes = 5 * 1024 * 1024;

export class FakeBucket {
  /** Each refuses to overwrite or delete a key that is younger than its age. */
  locks: readonly Rule[] = [];
  /** Each deletes a key that has reached its age, unless the key is locked. */
  lifecycle: readonly Rule[] = [];
  /** Decides whether a call fails. */
  failure: (method: string, key: string) => Failure = () => undefined;
  /** Decides how long a call is on its way. */
  delayMs: (method: string, key: string) => number = () => 0;
  /** Decides how many keys a page of a list has at most. R2 may return fewer than its limit. */
  pageKeys: () => number = () => Infinity;
  /** Whether a deletion that a lock refuses still deletes its unlocked keys. R2 does not document it. */
  deletesUnlocked = false;
  /** R2 takes one write a second to a key. Tests whose clock stands still leave this at 0. */
  writeIntervalMs = 0;
  readonly binding: R2Bucket;
  private readonly before: ((method: string, key: string) => unknown) | undefined;
  private readonly objects = new Map<string, Stored>();
  private sorted: string[] = [];
  private readonly uploads = new Set<object>();
  private writes = 0;

  /** @param before runs ahead of each call, and can count it, delay it or make it fail */
  constructor(before?: (method: string, key: string) => unknown) {
    this.before = before;
    const binding = {
      head: (key: string) => this.call("head", key, () => this.describe(key)),
      get: (key: string, options?: { readonly range?: { readonly offset: number } }) =>
        this.call("get", key, () => this.get(key, options?.range?.offset)),
      put: (key: string, value: Uint8Array | string | null, options: R2PutOptions = {}) =>
        this.call("put", key, () => this.put(key, value ?? "", options)),
      list: (options: R2ListOptions = {}) => this.call("list", options.prefix ?? "", () => this.list(options)),
      delete: (keys: string | string[]) => this.call("delete", String(keys), () => this.delete([keys].flat())),
      createMultipartUpload: (key: string, options: R2MultipartOptions = {}) =>
        this.call("createMultipartUpload", key, () => this.beginUpload(key, options)),
    };
    this.binding = binding as unknown as R2Bucket;
  }

  get keys(): readonly string[] {
    this.expire();
    return [...this.sorted];
  }

  stored(key: string): Stored {
    return this.objects.get(key)!;
  }

  /** The operator deletes all keys, or those that match. Locked ones stay. */
  empty(keys = /^/): void {
    for (const key of this.keys) if (keys.test(key) && !this.isLocked(key)) this.remove(key);
  }

  /** A tool has cut a file short and dropped its metadata, before any lock began. */
  damage(key: string): void {
    this.store(key, this.objects.get(key)!.bytes.slice(0, 5), {});
  }

  /** The operator binds a new bucket, which has no keys, no rules and no open uploads. */
  replace(): void {
    this.objects.clear();
    this.uploads.clear();
    [this.sorted, this.locks, this.lifecycle] = [[], [], []];
  }

  private async call<Result>(method: string, key: string, work: () => Result): Promise<Result> {
    if (this.before) await this.before(method, key);
    const delayMs = this.delayMs(method, key);
    if (delayMs > 0) await new Promise((resolve) => setTimeout(resolve, delayMs));
    this.expire();
    const failure = this.failure(method, key);
    if (failure === undefined) return work();
    if (failure.when === "after") work();
    throw new Error(`${method}: ${failure.message}`);
  }

  private get(key: string, offset = 0): Response | null {
    const found = this.objects.get(key);
    if (found === undefined) return null;
    return Object.assign(new Response(found.bytes.subarray(offset)), { etag: found.etag, size: found.bytes.length });
  }

  private describe(key: string): object | null {
    const found = this.objects.get(key);
    return found === undefined ? null : { key, size: found.bytes.length, ...found };
  }

  /** A lock refuses the call before its condition is evaluated. */
  private put(key: string, value: Uint8Array | string, { onlyIf, customMetadata = {} }: R2PutOptions): object | null {
    this.requireUnlocked("put", key);
    const [former, { etagMatches, etagDoesNotMatch }] = [this.objects.get(key), (onlyIf ?? {}) as R2Conditional];
    if (this.writeIntervalMs > 0 && this.ageMs(key) < this.writeIntervalMs) {
      throw new Error("put: Reduce your concurrent request rate for the same object. (10058)");
    }
    if (etagDoesNotMatch === "*" && former !== undefined) return null;
    if (etagMatches !== undefined && etagMatches !== former?.etag) return null;
    const bytes = new Uint8Array(typeof value === "string" ? new TextEncoder().encode(value) : value);
    this.store(key, bytes, customMetadata);
    return this.describe(key);
  }

  private store(key: string, bytes: Stored["bytes"], customMetadata: Stored["customMetadata"]): void {
    if (!this.objects.has(key)) this.sorted.splice(this.positionOf(key), 0, key);
    this.writes += 1;
    this.objects.set(key, { bytes, customMetadata, uploaded: new Date(Date.now()), etag: String(this.writes) });
  }

  private delete(keys: readonly string[]): void {
    if (!this.deletesUnlocked) for (const key of keys) this.requireUnlocked("delete", key);
    for (const key of keys) if (!this.isLocked(key)) this.remove(key);
    for (const key of keys) this.requireUnlocked("delete", key);
  }

  private list({ prefix = "", limit = Infinity, delimiter, ...from }: R2ListOptions): object {
    const cursor = from.cursor ?? from.startAfter ?? "";
    const below = this.sorted.slice(this.positionOf(prefix), this.positionOf(`${prefix}\uFFFF`));
    const folderOf = (key: string): string => key.slice(0, key.indexOf(delimiter!, prefix.length) + 1) || key;
    const keys = (delimiter === undefined ? below : [...new Set(below.map(folderOf))]).filter((key) => key > cursor);
    const page = keys.slice(0, Math.min(limit, this.pageKeys()));
    const objects = page.flatMap((key) => this.describe(key) ?? []);
    const delimitedPrefixes = page.filter((key) => !this.objects.has(key));
    return { truncated: keys.length > page.length, cursor: page.at(-1) ?? cursor, objects, delimitedPrefixes };
  }

  private beginUpload(key: string, options: R2MultipartOptions): object {
    const stored = new Map<number, Uint8Array>();
    this.uploads.add(stored);
    const call = <Result>(method: string, work: () => Result): Promise<Result> =>
      this.call(method, key, () => {
        if (this.uploads.has(stored)) return work();
        throw new Error(`${method}: The specified multipart upload does not exist. (10024)`);
      });
    const complete = (listed: readonly R2UploadedPart[]): object | null => {
      const parts = listed.map(({ partNumber }) => stored.get(partNumber)!);
      if (parts.slice(0, -1).some(({ length }) => length < minPartBytes || length !== parts[0]!.length)) {
        throw new Error("complete: All non-trailing parts must have the same length of at least 5 MiB. (10048)");
      }
      const object = this.put(key, concatenate(parts), options);
      this.uploads.delete(stored);
      return object;
    };
    return {
      uploadPart: (partNumber: number, part: Uint8Array) =>
        call("uploadPart", () => {
          stored.set(partNumber, part.slice());
          return { partNumber, etag: String(partNumber) };
        }),
      complete: (listed: readonly R2UploadedPart[]) => call("complete", () => complete(listed)),
      abort: () => call("abort", () => void this.uploads.delete(stored)),
    };
  }

  private expire(): void {
    for (const { prefix, ageMs } of this.lifecycle) {
      const old = this.sorted.filter((key) => key.startsWith(prefix) && this.ageMs(key) >= ageMs);
      for (const key of old) if (!this.isLocked(key)) this.remove(key);
    }
  }

  /** Endless for a missing key. */
  ageMs(key: string): number {
    return Date.now() - (this.objects.get(key)?.uploaded.getTime() ?? -Infinity);
  }

  private isLocked(key: string): boolean {
    return this.locks.some(({ prefix, ageMs }) => key.startsWith(prefix) && this.ageMs(key) < ageMs);
  }

  private requireUnlocked(method: string, key: string): void {
    if (this.isLocked(key)) throw new Error(`${method}: The object is locked by the bucket policy. (10069)`);
  }

  private remove(key: string): void {
    if (this.objects.delete(key)) this.sorted.splice(this.positionOf(key), 1);
  }

  /** The position of the first key that is not less than this one. */
  private positionOf(key: string): number {
    let [from, to] = [0, this.sorted.length];
    while (from < to) {
      const middle = (from + to) >> 1;
      if (this.sorted[middle]! < key) from = middle + 1;
      else to = middle;
    }
    return from;
  }
}

/** The binding of a bucket that has no rules. See `FakeBucket` for `before`. */
export function fakeBucket(before?: (method: string, key: string) => unknown): R2Bucket {
  return new FakeBucket(before).binding;
}
