/** The group names of partitions, such as `shop._p64.3`, which the client and the server share. */

export interface Partition {
  /** The name that all partitions share. */
  readonly base: string;
  readonly count: number;
  readonly index: number;
}

/** Follows the base in the name of each partition. */
export const partitionMarker = "._p";

/** The name records the count, so a client with another count reaches none of these groups. */
export function partitionName({ base, count, index }: Partition): string {
  return `${base}${partitionMarker}${count}.${index}`;
}

/** Null for an ordinary group. */
export function parsePartition(group: string): Partition | null {
  const [, base, count, index] = /^(.+)\._p([1-9]\d*)\.(\d+)$/.exec(group) ?? [];
  return base === undefined ? null : { base, count: Number(count), index: Number(index) };
}

/** The groups that a name stands for: the group of that name and its partitions. A `*` at the end stands for any ending. */
export function groupsNamed(name: string, groups: readonly string[]): string[] {
  if (name.endsWith("*")) return groups.filter((group) => group.startsWith(name.slice(0, -1)));
  return groups.filter((group) => group.startsWith(name) && (group === name || parsePartition(group)?.base === name));
}
