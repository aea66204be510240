/**
 * Finds and renames the companions of a prefix.
 *
 * The client keeps some data of its own below `_raft/`, such as the results of `once` and the counts of rate limits.
 * Their keys begin with a name that the application has chosen. If `shop/` is backed up, copied or moved, the private
 * keys of all names that begin with `shop/` must go with it.
 */

import { concatenate } from "../../support/bytes/records.ts";
import { maxKeyBytes } from "./limits.ts";
import { authorRoot, escapedName, privateKindOf, privateRoot } from "./private-keys.ts";
import { bytesFromLatin1, type KeyText, latin1FromBytes } from "./key-text.ts";

/** The roots below which a prefix has companions. */
export const companionRoots = [privateRoot, authorRoot] as const;

/**
 * Returns the prefix of the private keys of all names that begin with `prefix`. Returns null if `prefix` itself already
 * selects keys below `_raft/`, as the empty prefix does.
 */
export function companionPrefix(prefix: Uint8Array, root: KeyText = privateRoot): Uint8Array | null {
  const text = latin1FromBytes(prefix);
  if (privateRoot.startsWith(text) || text.startsWith(privateRoot)) return null;
  return bytesFromLatin1(root + escapedName(text));
}

export function companionPrefixes(prefix: Uint8Array): Uint8Array[] {
  return companionRoots.flatMap((root) => companionPrefix(prefix, root) ?? []);
}

export function isCompanionPrefix(prefix: Uint8Array): boolean {
  return /^_raft\/[^/]+$/.test(latin1FromBytes(prefix));
}

/** The root of a private key, or of a companion prefix. */
export function rootOf(key: Uint8Array): KeyText {
  return latin1FromBytes(key).startsWith(authorRoot) ? authorRoot : privateRoot;
}

/** The prefix that takes the place of `saved` when keys move to `prefix`. Companions stay below their root, where calls look for them. */
export function movedPrefix(saved: Uint8Array, prefix: Uint8Array): Uint8Array {
  if (!isCompanionPrefix(saved)) return prefix;
  return prefix.length === 0 ? bytesFromLatin1(rootOf(saved)) : (companionPrefix(prefix, rootOf(saved)) ?? prefix);
}

/** The key with `prefix` in place of its first `savedBytes`. If a whole group moves below a prefix, so do the names of its companions. */
export function movedKey(key: Uint8Array, savedBytes: number, prefix: Uint8Array): Uint8Array {
  const root = savedBytes === 0 && privateKindOf({ key }) !== undefined ? rootOf(key) : null;
  const companions = root === null ? null : companionPrefix(prefix, root);
  const nested = companions && concatenate([companions, key.subarray(root?.length)]);
  if (nested !== null && nested.length <= maxKeyBytes) return nested;
  return concatenate([movedPrefix(key.subarray(0, savedBytes), prefix), key.subarray(savedBytes)]);
}
