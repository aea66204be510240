/**
 * The keys of the clients: some for the whole run, others for a few seconds, so that their histories can be checked
 * early.
 */

/** How long a set of keys is used. */
export const roundMs = 5000;
const singles = 6;
const together = 3;
const lasting = 2;

export interface Round {
  readonly number: number;
  /** Keys for puts, conditional writes and reads of one key. */
  readonly singles: readonly string[];
  /** The last of these keys, which are also deleted. */
  readonly deletable: ReadonlySet<string>;
  /** Keys that are also written and read together. */
  readonly together: readonly string[];
}

/** Keys that are used during the whole run. */
export const lastingKeys: readonly string[] = names("always", lasting);

export function makeRound(number: number): Round {
  const own = names(`r${number}-s`, singles);
  return { number, singles: own, deletable: new Set(own.slice(-2)), together: names(`r${number}-t`, together) };
}

export function keysOf({ singles: own, together: others }: Round): string[] {
  return [...own, ...others];
}

function names(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, position) => `${prefix}${position}`);
}
