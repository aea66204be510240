/** The versions of the rules by which the store applies commands, a new one for each change of an outcome. */

/** The rules of the first release: a key is deleted with its result, and a repetition then takes effect again. */
export const firstRules = 0;
/** By the second rules a key outlives its result. By these, each command also writes a limited number of rows. */
export const boundedRules = 2;
/** A transaction with writes also reads a limited number of keys. */
export const limitedReadRules = 3;
/** A command may have an origin: the store remembers its author, and enforces its quota. An increment may have limits. */
export const originRules = 4;
/** A full store deletes its oldest idempotency keys (`trimIdempotency`). */
export const trimRules = 5;
/**
 * Limits are measured exactly and in bytes, so no outcome depends on merges of the index. The store remembers each line
 * of a sequence (`Command.isLine`), and a full one can reclaim the space of deleted keys and of sessions. The history keeps
 * the leases of replaced rows, and a restore can raise the revision. Leases have owners, and a quota limits leases
 * and sessions. A revocation can spare keys, and one command renews or removes a waiter. A value may have `maxStoredValueBytes`.
 * A command may end with an id.
 */
export const exactRules = 6;
export const newestRules = exactRules;

/** Whether a command's rules include a version. Undefined means the newest ones. */
export function follows(rules: number | undefined, version: number): boolean {
  return rules === undefined || rules >= version;
}
