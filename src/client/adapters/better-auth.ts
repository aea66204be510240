/** Secondary storage for Better Auth: its sessions, verifications and rate limits. */

import { checked } from "../base/arguments.ts";
import { textOf } from "../base/bytes.ts";
import type { DeleteResult, IncrementOptions, IncrementResult, PutOptions } from "../index.ts";

/** The methods that the storage calls. The client has them, and so has the binding `Raft`. */
export interface AuthStore {
  getText(key: string): PromiseLike<string | null>;
  put(key: string, value: string, options: PutOptions): PromiseLike<unknown>;
  delete(key: string, options: { readonly previous: boolean }): PromiseLike<DeleteResult>;
  increment(key: string, by: number, options: IncrementOptions): PromiseLike<IncrementResult>;
}

export interface AuthStorage {
  get(key: string): Promise<string | null>;
  /** `ttl` is in seconds. */
  set(key: string, value: string, ttl?: number | null): Promise<void>;
  delete(key: string): Promise<void>;
  /** If several callers race, only one gets the value. */
  getAndDelete(key: string): Promise<string | null>;
  /** Adds 1. A counter expires `ttl` seconds after its creation, regardless of later increments. */
  increment(key: string, ttl: number): Promise<number>;
}

/** The longest key that the store accepts. */
const maxKeyBytes = 2048;
const hashed = "sha256:";

/**
 * Visitors choose parts of the names, such as a token or a path. A name that the store would refuse is replaced by its hash,
 * and so is one that looks like a hash, so that no two names share a key.
 */
async function keyOf(prefix: string, name: string): Promise<string> {
  const encoder = new TextEncoder();
  const { length } = encoder.encode(prefix + name);
  const isValid = length > 0 && length <= maxKeyBytes && !/\p{Surrogate}/u.test(name);
  if (isValid && !name.startsWith(hashed)) return prefix + name;
  // JSON distinguishes unpaired surrogates, and UTF-8 does not.
  const digest = new Uint8Array(await crypto.subtle.digest("SHA-256", encoder.encode(JSON.stringify(name))));
  return prefix + hashed + digest.toHex();
}

/**
 * Returns a secondary storage for Better Auth. If a user signs in twice at the same moment, `listSessions` may miss
 * one session, because Better Auth overwrites its list of sessions without a check.
 *
 * @param options `prefix` begins all keys in the store. Default: `auth/`
 */
export function raftStorage(raft: AuthStore, options: { readonly prefix?: string } = {}): AuthStorage {
  const { prefix = "auth/" } = checked(options, ["prefix"]);
  const ttlMsOf = (seconds: number): number => Math.max(1, Math.ceil(seconds * 1000));
  return {
    get: async (key) => await raft.getText(await keyOf(prefix, key)),
    set: async (key, value, ttl) => {
      await raft.put(await keyOf(prefix, key), value, ttl === undefined || ttl === null ? {} : { ttlMs: ttlMsOf(ttl) });
    },
    delete: async (name) => void (await raft.delete(await keyOf(prefix, name), { previous: false })),
    getAndDelete: async (name) => {
      const { previous } = await raft.delete(await keyOf(prefix, name), { previous: true });
      return previous[0]?.value ? textOf(previous[0].value) : null;
    },
    increment: async (key, ttl) => {
      return Number((await raft.increment(await keyOf(prefix, key), 1, { ttlMs: ttlMsOf(ttl) })).value);
    },
  };
}
