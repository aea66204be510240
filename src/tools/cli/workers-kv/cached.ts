/**
 * Describes what the caches of Workers KV may still return for a key after a write.
 *
 * Workers KV is eventually consistent. After `raftctl sync-kv --back` has written a key, a read can still return its
 * earlier value. That would look like a change by the application, and could be copied back over the newer value. So
 * each write records the checksums of the versions that may still be cached, and for a while `sync.ts` does not count
 * those as changes.
 */

import { checksumOf, secondsLeft, type Write } from "./side.ts";

export interface Cached {
  /** Null stands for a missing key, which Workers KV caches too. */
  readonly checksums: readonly (string | null)[];
  readonly writtenMs: number;
  readonly isReadBack?: true;
}

/**
 * How long after a write an earlier version is expected even though a read has shown the new one. The next read can
 * still reach another cache.
 */
const cacheMs = 60_000;
/**
 * How long an earlier version is expected if no read has shown the write. Cloudflare names no upper limit for that
 * delay. The wait must end all the same, because the application may have written the earlier value again.
 */
const maxDelayMs = 10 * 60_000;
const maxChecksums = 64;

export function cachedAfter({ item, previous }: Write, earlier: Cached | undefined): Cached {
  const checksums = [...(earlier?.checksums ?? []), previous?.checksum ?? null, item?.checksum ?? null];
  if (item !== null && previous !== null) {
    // A value and its metadata can come from separate requests, of which only one shows the write.
    checksums.push(checksumOf(previous.value, item.metadata), checksumOf(item.value, previous.metadata));
    if (secondsLeft(previous) * 1000 < maxDelayMs) checksums.push(null);
  }
  return { checksums: [...new Set(checksums)].slice(-maxChecksums), writtenMs: Date.now() };
}

export function isRecent({ writtenMs, isReadBack }: Cached): boolean {
  return Date.now() - writtenMs < (isReadBack ? cacheMs : maxDelayMs);
}
