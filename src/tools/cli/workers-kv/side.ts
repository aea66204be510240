/** The interface of the two sides of a move: a namespace of Workers KV, and a prefix of the store. */

import { createHash } from "node:crypto";
import type { Json } from "../../../client/index.ts";
import { maxStoredValueBytes } from "../bytes.ts";

/**
 * Identifies the content of a key. Workers KV has no revisions, so only the content shows whether a key has changed.
 */
export interface Version {
  readonly checksum: string;
  /** In seconds since 1970. */
  readonly expiration: number | undefined;
  /** Set if the value begins with a byte order mark, which a bulk read may drop. */
  readonly hasMark?: true;
}

export interface Item extends Version {
  /** Empty if it is too large for the store: a hundred such values could fill the memory. */
  readonly value: Uint8Array;
  readonly valueBytes: number;
  readonly metadata: Json;
  readonly modRevision?: number;
}

/** A change of one key from `previous` to `item`. In both fields, null means that the key does not exist. */
export interface Write {
  readonly name: string;
  readonly item: Item | null;
  readonly previous: Item | null;
}

export interface Side {
  readonly name: "Workers KV" | "the store";
  /** The shortest TTL that this side accepts. A key that expires sooner is written with this TTL. */
  readonly minTtlSeconds: number;
  list(): AsyncIterable<string>;
  /** Takes at most `maxReadKeys` names. */
  read(names: readonly string[]): Promise<(Item | null)[]>;
  fits(name: string, item: Item): boolean;
  /** Returns the writes that took effect. */
  write(writes: readonly Write[]): Promise<readonly Write[]>;
}

/** The limit of Cloudflare's bulk read. */
export const maxReadKeys = 100;

/** Returns null if the key has expired. */
export function itemOf(value: Uint8Array, metadata: Json, expiration: number | undefined): Item | null {
  if (secondsLeft({ expiration }) <= 0) return null;
  const checksum = checksumOf(value, metadata);
  const kept = value.length > maxStoredValueBytes ? new Uint8Array(0) : value;
  const hasMark = value[0] === 0xef && value[1] === 0xbb && value[2] === 0xbf;
  return { checksum, expiration, metadata, value: kept, valueBytes: value.length, ...(hasMark && { hasMark }) };
}

export function checksumOf(value: Uint8Array, metadata: Json): string {
  const hash = createHash("sha256").update(`${JSON.stringify(metadata, sortFields)}\n`);
  return hash.update(value).digest().toString("base64", 0, 15);
}

export function secondsLeft({ expiration = Infinity }: Pick<Version, "expiration">): number {
  return expiration - Date.now() / 1000;
}

/** Cloudflare's API does not promise an order of fields. */
function sortFields(_: string, value: unknown): unknown {
  if (typeof value !== "object" || value === null || Object.getPrototypeOf(value) !== Object.prototype) return value;
  return Object.fromEntries(Object.entries(value).sort(([one], [other]) => (one < other ? -1 : 1)));
}

export async function inHalves<Result>(
  names: readonly string[],
  read: (half: readonly string[]) => Promise<Result[]>,
): Promise<Result[]> {
  const middle = Math.ceil(names.length / 2);
  return [...(await read(names.slice(0, middle))), ...(await read(names.slice(middle)))];
}
