/**
 * The records that a group keeps of the restores into it.
 *
 * Some responses depend on earlier restores. For example, the retry of a write must not report success if a restore has
 * undone that write since.
 *
 * The records are among the marks of the group's configuration, which are named numbers that are replicated with its
 * members. So they take no revision and no quota. A mark can't be deleted. So each kind of record has a fixed number of
 * slots, with a mark for each field.
 */

import { Checksum } from "../../support/bytes/checksum.ts";

const kinds = {
  /**
   * A restore has written the state of revision `from`, and may have undone the writes to the prefix at the revisions
   * `first..last`. `first` is 1 if that state is another group's.
   *
   * `spared` equals `last` if the restore only adds missing keys, and so undoes only deletions. It is not a plain
   * flag, because a record of 0.8.0 can lie in a slot in which this field is still set.
   */
  rollback: { slots: 16, fields: ["prefix", "first", "last", "from", "spared"] },
  /**
   * A restore has begun to write the state with this revision and time. `command` is a digest of its source, its prefixes, and
   * whether it keeps, replaces or deletes keys. Records of 0.7.0 and 0.8.0 have only `request`, which is equal for keeping and replacing.
   */
  unfinished: { slots: 16, fields: ["prefix", "request", "revision", "timeMs", "command"] },
  /**
   * A restore has written the state of another group, at the revision `last`. Only 0.7.0 wrote records of this kind.
   */
  arrival: { slots: 0, fields: ["prefix", "last"] },
} as const;

export type RestoreRecordKind = keyof typeof kinds;
/**
 * The fields of one record. A mark holds only a number, so `prefix` is the digest of the restored prefix (`digestOf`).
 */
export type RestoreRecord<Kind extends RestoreRecordKind> = Readonly<
  Record<(typeof kinds)[Kind]["fields"][number], number>
>;
/** `order` is higher for a later record, and 0 for a free slot. */
export type StoredRestoreRecord<Kind extends RestoreRecordKind> = RestoreRecord<Kind> & {
  readonly slot: number;
  readonly order: number;
};
export type RestoreMarks = { readonly [name: `${string}.${string}`]: unknown };

const checksums = 2 ** 32;
export const emptyDigest = 0;

/** Combines the length of some bytes with their checksum. */
export function digestOf(bytes: Uint8Array): number {
  const checksum = new Checksum();
  checksum.add(bytes);
  return bytes.length * checksums + checksum.value;
}

export function lengthOf(digest: number): number {
  return Math.floor(digest / checksums);
}

export function hasPrefix(key: Uint8Array, digest: number): boolean {
  return digestOf(key.subarray(0, lengthOf(digest))) === digest;
}

/** The oldest record comes first. */
export function recordsIn<Kind extends RestoreRecordKind>(
  marks: RestoreMarks | undefined,
  kind: Kind,
): StoredRestoreRecord<Kind>[] {
  const records: StoredRestoreRecord<Kind>[] = [];
  // Slots are first used in their order.
  for (let slot = 0; marks?.[`${kind}${slot}.order`] !== undefined; slot += 1) {
    const fields = ["order", ...kinds[kind].fields].map((field) => [field, marks[`${kind}${slot}.${field}`] ?? 0]);
    records.push({ ...Object.fromEntries(fields), slot } as StoredRestoreRecord<Kind>);
  }
  return records.filter(({ order }) => order > 0).sort((one, other) => one.order - other.order);
}

/** The restores from other groups. */
export function arrivalsIn(marks: RestoreMarks | undefined): Omit<RestoreRecord<"rollback">, "first" | "spared">[] {
  const earlier = recordsIn(marks, "arrival").map(({ prefix, last }) => ({ prefix, last, from: last }));
  return [...earlier, ...recordsIn(marks, "rollback").filter(({ first }) => first === 1)];
}

/**
 * Returns the changes of the marks that add a record, or no changes if the record is already stored. If no slot is
 * free, the new record replaces the oldest one.
 */
export function adding<Kind extends RestoreRecordKind>(
  marks: RestoreMarks,
  kind: Kind,
  record: RestoreRecord<Kind>,
): RestoreMarks {
  const records = recordsIn(marks, kind);
  const isStoredIn = (slot: number): boolean =>
    Object.entries(record).every(([field, value]) => marks[`${kind}${slot}.${field}`] === value);
  if (records.some(({ slot }) => isStoredIn(slot))) return {};
  const slots = Array.from({ length: kinds[kind].slots }, (_, slot) => slot);
  const free = slots.find((slot) => records.every((one) => one.slot !== slot));
  const added = marksOf(kind, free ?? records[0]?.slot ?? 0, { ...record, order: (records.at(-1)?.order ?? 0) + 1 });
  return free === undefined && kind === "rollback" ? { ...mergingOldestRollbacks(marks), ...added } : added;
}

/** Returns the changes of the marks that free the slots of these records. */
export function removing<Kind extends RestoreRecordKind>(
  kind: Kind,
  records: readonly StoredRestoreRecord<Kind>[],
): RestoreMarks {
  return Object.fromEntries(records.map(({ slot }) => [`${kind}${slot}.order`, 0]));
}

/**
 * Widens the second oldest record of a rollback to cover the oldest, whose slot is about to be reused. Otherwise the
 * retry of a write that the oldest rollback has undone would report success.
 */
function mergingOldestRollbacks(marks: RestoreMarks): RestoreMarks {
  const [oldest, next] = recordsIn(marks, "rollback");
  if (oldest === undefined || next === undefined) return {};
  return marksOf("rollback", next.slot, {
    prefix: oldest.prefix === next.prefix ? next.prefix : emptyDigest,
    first: Math.min(oldest.first, next.first),
    last: Math.max(oldest.last, next.last),
    from: 0,
    spared: 0,
  });
}

function marksOf(kind: RestoreRecordKind, slot: number, fields: Readonly<Record<string, number>>): RestoreMarks {
  return Object.fromEntries(Object.entries(fields).map(([field, value]) => [`${kind}${slot}.${field}`, value]));
}
