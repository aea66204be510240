/** A bucket in memory, with what backups need of R2. */

interface Stored {
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly customMetadata: Record<string, string>;
  readonly uploaded: Date;
}

export function fakeBucket(): R2Bucket {
  const objects = new Map<string, Stored>();
  const bucket = {
    async put(
      key: string,
      value: Uint8Array<ArrayBuffer> | string,
      options: R2PutOptions = {},
    ): Promise<object | null> {
      const isNew = "etagDoesNotMatch" in (options.onlyIf ?? {});
      if (isNew && objects.has(key)) return null;
      const bytes = new Uint8Array(typeof value === "string" ? new TextEncoder().encode(value) : value);
      objects.set(key, { bytes, customMetadata: options.customMetadata ?? {}, uploaded: new Date() });
      return {};
    },
    async get(key: string): Promise<Response | null> {
      const found = objects.get(key);
      return found === undefined ? null : new Response(found.bytes);
    },
    async list({ prefix = "" }: R2ListOptions): Promise<object> {
      const keys = [...objects.keys()].filter((key) => key.startsWith(prefix)).sort();
      return {
        truncated: false,
        objects: keys.map((key) => ({ key, size: objects.get(key)?.bytes.length, ...objects.get(key) })),
      };
    },
    async delete(keys: string[]): Promise<void> {
      for (const key of keys) objects.delete(key);
    },
  };
  return bucket as unknown as R2Bucket;
}
