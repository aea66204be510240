/**
 * The state of a key-value store, as far as a history reveals it.
 *
 * The state is immutable, because the search returns to earlier states. Suppose that a put times out between two writes
 * with the revisions 7 and 12. If it took effect there, its revision is unknown. So it stays "open", with 7 and 12 as
 * its bounds, until a read returns it.
 */

/** A write of one or more keys. It stays in the state until later writes have replaced all of its keys. */
interface Write {
  /** The keys for which this is the newest write, with their values. */
  readonly values: ReadonlyMap<string, string>;
  /** Null while the revision is unknown. */
  readonly revision: number | null;
  /** Exclusive bounds of an unknown revision. */
  readonly above: number;
  readonly below: number;
}

export interface KeyValueState {
  /** In the order in which they took effect. */
  readonly writes: readonly Write[];
  /** The highest known revision. */
  readonly floor: number;
  /** How many writes with unknown revisions have followed `floor`. Always 0 if `gap` is null. */
  readonly opened: number;
  /** Null if the store may leave out revisions. */
  readonly gap: Gap | null;
}

/** Returns how many revisions between `above` and `below` (both exclusive) may belong to unanswered writes. */
export type Gap = (above: number, below: number) => number;

/** @param gap for a store that uses all revisions in sequence */
export function nothingStored(gap: Gap | null = null): KeyValueState {
  // An empty store has revision 1.
  return { writes: [], floor: gap === null ? 0 : 1, opened: 0, gap };
}

/** The value of a key and its revision, null while unknown; undefined if the key is missing. */
export function find({ writes }: KeyValueState, key: string): { value: string; revision: number | null } | undefined {
  for (const { values, revision } of writes) {
    const value = values.get(key);
    if (value !== undefined) return { value, revision };
  }
  return undefined;
}

/** Returns the state after a key's revision became known; null if the key cannot have that revision. */
export function tell(state: KeyValueState, key: string, revision: number): KeyValueState | null {
  const position = state.writes.findIndex(({ values }) => values.has(key));
  const told = state.writes[position];
  if (told === undefined) return null;
  if (told.revision !== null) return told.revision === revision ? state : null;
  if (revision <= told.above || revision >= told.below) return null;
  const writes = state.writes.map((other, at) => {
    if (at === position) return { ...other, revision };
    return other.revision === null ? between(other, revision, at < position) : other;
  });
  return revision > state.floor ? { ...state, writes, floor: revision, opened: 0 } : { ...state, writes };
}

/**
 * Returns the state after a write of several keys at one revision, or null if the write is impossible.
 *
 * @param values the new values; null deletes the key
 * @param revision null if the write's revision is unknown
 */
export function write(
  state: KeyValueState,
  values: ReadonlyMap<string, string | null>,
  revision: number | null,
): KeyValueState | null {
  if (revision !== null && (revision <= state.floor || !hasFreeRevisions(state, revision))) return null;
  const kept = state.writes.flatMap((before) => {
    const left = without(before, values);
    if (left.values.size === 0) return [];
    return left.revision === null && revision !== null ? [between(left, revision, true)] : [left];
  });
  const put = new Map([...values].filter((entry): entry is [string, string] => entry[1] !== null));
  const made = { values: put, revision, above: state.floor, below: Number.POSITIVE_INFINITY };
  const writes = put.size === 0 ? kept : [...kept, made];
  if (revision !== null) return { ...state, writes, floor: revision, opened: 0 };
  return { ...state, writes, opened: state.gap === null ? 0 : state.opened + 1 };
}

/** Returns whether all writes with unknown revisions fit below a revision. */
export function hasFreeRevisions({ floor, opened, gap }: KeyValueState, below: number): boolean {
  return opened === 0 || gap === null || opened <= gap(floor, below);
}

export function fingerprint({ writes, floor }: KeyValueState): string {
  let text = `${floor}`;
  for (const { values, revision, above, below } of writes) {
    text += `\n${revision ?? `${above} ${below}`}`;
    for (const [key, value] of values) text += `\t${key}\t${value}`;
  }
  return text;
}

export function describeState({ writes }: KeyValueState): string {
  const told = writes.flatMap(({ values, revision, above }) => {
    const at = revision === null ? `a revision above ${above}` : `revision ${revision}`;
    return [...values].map(([key, value]) => `${key} = ${value} (${at})`);
  });
  return told.length === 0 ? "nothing is stored" : told.sort().join(", ");
}

/** Narrows the bounds of an open write, given that it took effect before or after the write with `revision`. */
function between(open: Write, revision: number, isBefore: boolean): Write {
  return isBefore
    ? { ...open, below: Math.min(open.below, revision) }
    : { ...open, above: Math.max(open.above, revision) };
}

function without(before: Write, replaced: ReadonlyMap<string, unknown>): Write {
  if (![...replaced.keys()].some((key) => before.values.has(key))) return before;
  return { ...before, values: new Map([...before.values].filter(([key]) => !replaced.has(key))) };
}
