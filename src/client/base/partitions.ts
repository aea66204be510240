/** Maps tenants to partitions, by a rule that can never change because stored data depends on it. */

import { checkCounts, invalid } from "./arguments.ts";
import { bytesOf, utf8 } from "./bytes.ts";
import type { Bytes } from "./types.ts";

/** The name of a tenant: text, bytes or a whole number. A number counts as its decimal text. */
export type Tenant = Bytes | number | bigint;

/** About as many groups as one cron trigger can back up. */
export const maxPartitions = 1024;

/** Validates a number of partitions, which may be text from a variable. */
export function partitionCount(partitions: unknown): number {
  checkCounts({ partitions });
  if (Number(partitions) > maxPartitions) throw invalid(`\`partitions\` must be at most ${maxPartitions}.`);
  return Number(partitions);
}

/** The tenant's CRC-32, as in zlib, modulo the count. */
export function partitionIndex(tenant: Tenant, count: number): number {
  const isText = typeof tenant === "string" || typeof tenant === "bigint" || Number.isSafeInteger(tenant);
  const bytes = isText ? utf8(tenant as string) : bytesOf(tenant);
  if (bytes === undefined) throw invalid("A tenant must be text, bytes or a whole number.");
  return crc32(bytes) % count;
}

export function crc32(bytes: Uint8Array): number {
  let crc = -1;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit += 1) crc = (crc >>> 1) ^ (-(crc & 1) & 0xed_b8_83_20);
  }
  return ~crc >>> 0;
}
