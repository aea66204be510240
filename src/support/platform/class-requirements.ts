/** The oldest tools and settings with which replicated classes run, for the library's errors and for `raftctl add`. */

/**
 * The oldest versions of Wrangler and of Cloudflare's vitest pool. Their runtimes are the first in which a local object
 * knows the name of its id (2026-03-26).
 */
export const oldestForClasses = { wrangler: "4.79.0", pool: "0.14.0" };

/** From `withFlag` on, `nodejs_compat` includes `process.getBuiltinModule`. From `byDefault` on, a Worker needs no flag. */
export const nodeCompatDates = { withFlag: "2024-09-23", byDefault: "2026-08-04" };

export const nodeCompatSetting = `the flag nodejs_compat, with a compatibility_date of ${nodeCompatDates.withFlag} or later`;

export const newerRuntimeAdvice =
  `Install Wrangler ${oldestForClasses.wrangler} or later. Tests have a runtime of their own, and need ` +
  `@cloudflare/vitest-pool-workers ${oldestForClasses.pool} or later, or the alias of docs/replicate/wrap.md#keep-your-tests.`;
