/** The keys below `_raft/` that belong to a prefix: results of `once`, counts of limits, and receipts of transactions. */

import { concatenate } from "../bytes/records.ts";
import { maxKeyBytes } from "./limits.ts";
import { bytesFromLatin1, latin1FromBytes } from "./store/mvcc/key-text.ts";

const root = "_raft/";

/**
 * The prefix of the keys of all names that begin with `prefix`. Null if `prefix` itself reaches below `_raft/`, as the empty one does.
 */
export function companionPrefix(prefix: Uint8Array): Uint8Array | null {
  const text = latin1FromBytes(prefix);
  if (root.startsWith(text) || text.startsWith(root)) return null;
  return bytesFromLatin1(root + text.replaceAll(/[%/]/g, encodeURIComponent));
}

export function isCompanionPrefix(prefix: Uint8Array): boolean {
  return /^_raft\/[^/]+$/.test(latin1FromBytes(prefix));
}

/** The prefix that takes the place of `saved` when keys move to `prefix`. Companions stay below `_raft/`, where calls look for them. */
export function movedPrefix(saved: Uint8Array, prefix: Uint8Array): Uint8Array {
  if (!isCompanionPrefix(saved)) return prefix;
  return prefix.length === 0 ? bytesFromLatin1(root) : (companionPrefix(prefix) ?? prefix);
}

/** The key with `prefix` in place of its first `savedBytes`. If a whole group moves below a prefix, so do the names of its companions. */
export function movedKey(key: Uint8Array, savedBytes: number, prefix: Uint8Array): Uint8Array {
  const companions = savedBytes === 0 && companionKind(key) !== undefined ? companionPrefix(prefix) : null;
  const nested = companions && concatenate([companions, key.subarray(root.length)]);
  if (nested !== null && nested.length <= maxKeyBytes) return nested;
  return concatenate([movedPrefix(key.subarray(0, savedBytes), prefix), key.subarray(savedBytes)]);
}

/** Whether a companion outlasts its caller. The key of `once` is empty while the work runs, and that claim is no result. */
export function isLasting({
  key,
  value,
  metadata,
}: {
  key: Uint8Array;
  value: Uint8Array | null;
  metadata: string;
}): boolean {
  const kind = companionKind(key);
  return kind === "once" ? value?.length !== 0 || metadata !== "" : kind !== undefined;
}

/** Undefined for other keys, such as permits and turns, which belong to a running caller. */
export function companionKind(key: Uint8Array): "once" | "limit" | "receipt" | undefined {
  const [, rest] = /^_raft\/[^/]*\/(once$|limit\/|result$|results\/|updates\/)/.exec(latin1FromBytes(key)) ?? [];
  if (rest === undefined || rest === "once") return rest;
  return rest === "limit/" ? "limit" : "receipt";
}
