/** Cloudflare's list prices on Workers Paid, without the plan's fee and allowances. */

/** In US dollars, from the pages "Pricing" of Durable Objects and of Workers. */
export const prices = {
  asOf: "2026-12",
  workerRequest: 0.3e-6,
  objectRequest: 0.15e-6,
  rowWritten: 1e-6,
  rowRead: 1e-9,
  /** An object counts as 128 MB, at $12.50 for a million GB-s. */
  activeSecond: 0.128 * 12.5e-6,
  byteMonth: 0.2e-9,
} as const;
