/** The limits of the key-value store. */

/**
 * The limits of commands and of stored idempotency keys are rules of the replicated state: nodes with different numbers
 * would reach different states from one log. They change only with the version of the command format.
 */
export const maxKeyBytes = 2048;
export const maxValueBytes = 1024 * 1024;
/**
 * From `exactRules` on, a stored value may be as large as etcd's largest request. Only etcd's API and imports write
 * values above `maxValueBytes`, but all interfaces read them.
 */
export const maxStoredValueBytes = 1.5 * 1024 * 1024;
/** In printable ASCII, so one character is one byte. */
export const maxContentTypeLength = 256;
export const maxIdempotencyKeyLength = 256;
/** How long the store keeps an idempotency key, in log time. */
export const idempotencyWindowMs = 24 * 60 * 60 * 1000;
/** The most idempotency keys by the rules of 0.1.0. New ones replace the oldest. */
export const maxIdempotencyKeys = 100_000;
/**
 * Idempotency keys are stored in a ring of slots, and later rules make it this many times as large as
 * `maxIdempotencyKeys`. The factor is a whole number, so that a command's slot in the larger ring is either the same as
 * before or was unused.
 */
export const idempotencyRings = 10;
/**
 * A new idempotency key never replaces a stored one that is younger than this, in log time, because the Worker may
 * still repeat the command of the stored key. A request lasts a minute at most.
 */
export const repetitionWindowMs = 2 * 60 * 1000;

export const maxPageItems = 1000;
/** The most bytes of values on a page of a list. It exceeds the largest value, so that every page has an item. */
export const maxPageValueBytes = 4 * 1024 * 1024;

/**
 * The most operations in each list of a transaction, like etcd's `--max-txn-ops`. A nested transaction has the limit of
 * the outer one, minus the length of the outer one's longest list.
 */
export const maxOperations = 128;
/**
 * The most keys that a transaction with writes compares, filters or sorts. A node applies a command without a pause,
 * which would take seconds for more keys. With many more, the platform would end the node, which would then apply the
 * same command again.
 */
export const maxReadKeys = 1_000_000;
export const maxTxnDepth = 8;
export const maxMetadataBytes = 1024;
/** The most keys that one call reads. */
export const maxGetKeys = 100;
/** The most bytes of keys and values in the result of a command that names no lower limit. */
export const maxAnswerBytes = 32 * 1024 * 1024;
/**
 * The most bytes of keys and values in a response. The node and the Worker each hold it several times, in memory of
 * 128 MB, and a binding returns at most 32 MiB.
 */
export const maxResponseBytes = 8 * 1024 * 1024;
export const maxAuthorLength = 256;
export const maxQuotaPrefixes = 64;
/** etcd's longest TTL. */
export const maxTtlMs = 9_000_000_000 * 1000;
/** A waiter's lease can last this much longer than its TTL, which is more than the time between two renewals. */
export const waiterMarginMs = (ttlMs: number): number => Math.floor(ttlMs / 2);
/**
 * The highest revision to which a restore can raise a group. Before rules 9, `raise` also moves the sequence of lease
 * ids, which begin at 2^52 and must stay below 2^53.
 */
export const maxRaisedRevision = 4e15;
export const maxWindowMs = 366 * 24 * 60 * 60 * 1000;
/** The longest `LimitWindow.name`. It leaves room for the rest of a key. */
export const maxLimitNameBytes = 1024;
/**
 * The command of a rate limit reads at most this many keys of its window, and values up to this size. The state of a
 * window needs fewer and smaller ones.
 */
export const maxWindowKeys = 100;
export const maxWindowValueBytes = 2560;
export const maxLeases = 100_000;
/** The most ranges in which a query looks for keys of a lease. */
export const maxLeaseRanges = 4096;
export const maxSessions = 10_000;
/**
 * An author with a quota may hold as many leases, and as many sessions, as its quota allows keys. But it may hold at
 * least `minOwnedLimit` of each, and at most `maxOwnedPart` of the store's limit.
 */
export const minOwnedLimit = 100;
export const maxOwnedPart = 1 / 10;
/** The most recent commands whose results a session keeps. */
export const maxSessionCommands = 1024;
export const maxSessionTtlMs = 7 * 24 * 60 * 60 * 1000;
/** The largest result that the store keeps. It is in one row, and a row of SQLite holds 2 MB. */
export const maxRememberedResultBytes = 1.25 * 1024 * 1024;
/**
 * The most bytes of results that the store keeps for repeated commands outside sessions. Beyond this size it deletes
 * the oldest results, but keeps their idempotency keys.
 */
export const maxRememberedBytes = 256 * 1024 * 1024;
/** The most bytes of results of one session. Beyond it the store deletes the oldest. */
export const maxSessionBytes = 8 * 1024 * 1024;

const printableAscii = /^[\x20-\x7e]*$/;

/** True for printable ASCII of at most `maxLength` characters: an HTTP header returns it unchanged. */
export function isHeaderText(text: string, maxLength: number): boolean {
  return text.length <= maxLength && printableAscii.test(text);
}
