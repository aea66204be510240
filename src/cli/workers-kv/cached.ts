/** Describes what the caches of Workers KV may still return for a key after a write. */

import { checksumOf, secondsLeft, type Write } from "./side.ts";

export interface Cached {
  /** Null stands for a missing key, which Workers KV caches too. */
  readonly checksums: readonly (string | null)[];
  readonly writtenMs: number;
  readonly isReadBack?: true;
}

/** After one read has shown a write, the next can still reach another cache. */
const cacheMs = 60_000;
/**
 * Cloudflare names no upper limit for the delay of a write. The wait must end all the same, because the application may have
 * written the earlier value again.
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
