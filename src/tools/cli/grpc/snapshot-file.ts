/** The frame of a file of `etcdctl snapshot save`: content of whole sectors, then its SHA-256. */

import { createHash } from "node:crypto";
import { createReadStream, statSync } from "node:fs";
import { buffer } from "node:stream/consumers";

export const sectorBytes = 512;
const digestBytes = 32;

/** The size of a file without its last bytes, if they are the checksum of a snapshot. */
export async function contentBytesOf(path: string): Promise<number> {
  const { size } = statSync(path);
  const contentBytes = size - digestBytes;
  if (contentBytes <= 0 || contentBytes % sectorBytes !== 0) return size;
  const hash = createHash("sha256");
  for await (const chunk of createReadStream(path, { end: contentBytes - 1 })) hash.update(chunk as Uint8Array);
  const digest = await buffer(createReadStream(path, { start: contentBytes }));
  return digest.equals(hash.digest()) ? contentBytes : size;
}
