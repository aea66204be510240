/** The keys below `_raft/` that belong to a prefix: results of `once`, counts of limits, and receipts of transactions. */

import { bytesFromLatin1, latin1FromBytes } from "../../kv/store/mvcc/key-text.ts";

const root = "_raft/";

/**
 * The prefix of the keys of all names that begin with `prefix`. Null if `prefix` itself reaches below `_raft/`, as the empty one does.
 */
export function companionPrefix(prefix: Uint8Array): Uint8Array | null {
  const text = latin1FromBytes(prefix);
  if (root.startsWith(text) || text.startsWith(root)) return null;
  return bytesFromLatin1(root + text.replaceAll(/[%/]/g, encodeURIComponent));
}

/** The prefix that takes the place of `saved` when keys move to `prefix`. Companions stay below `_raft/`, where calls look for them. */
export function movedPrefix(saved: Uint8Array, prefix: Uint8Array): Uint8Array {
  if (!/^_raft\/[^/]+$/.test(latin1FromBytes(saved))) return prefix;
  return prefix.length === 0 ? bytesFromLatin1(root) : (companionPrefix(prefix) ?? prefix);
}

/** Undefined for other keys, such as permits and turns, which belong to a running caller. */
export function companionKind(key: Uint8Array): "once" | "limit" | "receipt" | undefined {
  const [, rest] = /^_raft\/[^/]*\/(once$|limit\/|result$|results\/|updates\/)/.exec(latin1FromBytes(key)) ?? [];
  if (rest === undefined || rest === "once") return rest;
  return rest === "limit/" ? "limit" : "receipt";
}
