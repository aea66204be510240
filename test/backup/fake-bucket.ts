/** A bucket in memory, with what backups need of R2. */

interface Stored {
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly customMetadata: Record<string, string>;
  readonly uploaded: Date;
}

/** @param before runs ahead of each call, and can count it, delay it or make it fail */
export function fakeBucket(before?: (method: string, key: string) => unknown): R2Bucket {
  const objects = new Map<string, Stored>();
  const sorted: string[] = [];
  /** The position of the first key that is not less than this one. */
  const positionOf = (key: string): number => {
    let [from, to] = [0, sorted.length];
    while (from < to) {
      const middle = (from + to) >> 1;
      if (sorted[middle]! < key) from = middle + 1;
      else to = middle;
    }
    return from;
  };
  const bucket = {
    async put(
      key: string,
      value: Uint8Array<ArrayBuffer> | string,
      options: R2PutOptions = {},
    ): Promise<object | null> {
      if (before) await before("put", key);
      const isNew = "etagDoesNotMatch" in (options.onlyIf ?? {});
      if (isNew && objects.has(key)) return null;
      const bytes = new Uint8Array(typeof value === "string" ? new TextEncoder().encode(value) : value);
      if (!objects.has(key)) sorted.splice(positionOf(key), 0, key);
      objects.set(key, { bytes, customMetadata: options.customMetadata ?? {}, uploaded: new Date(Date.now()) });
      return { size: bytes.length };
    },
    async get(key: string): Promise<Response | null> {
      if (before) await before("get", key);
      const found = objects.get(key);
      return found === undefined ? null : new Response(found.bytes);
    },
    async list({
      prefix = "",
      limit = Infinity,
      startAfter = "",
      cursor = startAfter,
    }: R2ListOptions): Promise<object> {
      if (before) await before("list", prefix);
      const keys = sorted.slice(positionOf(prefix), positionOf(`${prefix}\uFFFF`)).filter((key) => key > cursor);
      return {
        truncated: keys.length > limit,
        cursor: keys[limit - 1],
        objects: keys
          .slice(0, limit)
          .map((key) => ({ key, size: objects.get(key)?.bytes.length, ...objects.get(key) })),
      };
    },
    async delete(keys: string[]): Promise<void> {
      if (before) await before("delete", keys.join());
      for (const key of keys) if (objects.delete(key)) sorted.splice(positionOf(key), 1);
    },
    createMultipartUpload(): never {
      throw new Error("This bucket takes only small objects.");
    },
  };
  return bucket as unknown as R2Bucket;
}
