/**
 * Checks that the revisions of a store rise with time over all its keys.
 *
 * A check of single keys does not cover the order between them. The store's revision puts all writes in one order,
 * which must agree with the times of requests and responses.
 */

export interface RevisionSeen {
  /** Describes the request and its response, for the report of a violation. */
  readonly text: string;
  readonly invokedAtMs: number;
  readonly atMs: number;
  /** The revision of the write, or the store's newest revision at the read. */
  readonly revision: number;
  readonly isWrite: boolean;
}

/** @returns one line for each violation, and only the first of those with the same cause */
export function checkRevisionOrder(seen: readonly RevisionSeen[]): string[] {
  return [...givenTwice(seen), ...goneBack(seen)];
}

function givenTwice(seen: readonly RevisionSeen[]): string[] {
  const writes = new Map<number, RevisionSeen>();
  for (const write of seen.filter(({ isWrite }) => isWrite)) {
    const other = writes.get(write.revision);
    if (other !== undefined) return [`two writes have revision ${write.revision}: ${other.text}, and ${write.text}`];
    writes.set(write.revision, write);
  }
  return [];
}

function goneBack(seen: readonly RevisionSeen[]): string[] {
  const byInvocation = seen.toSorted((one, other) => one.invokedAtMs - other.invokedAtMs);
  const byAnswer = seen.toSorted((one, other) => one.atMs - other.atMs);
  let newest: RevisionSeen | null = null;
  let answered = 0;
  for (const later of byInvocation) {
    for (
      let next = byAnswer[answered];
      next !== undefined && next.atMs < later.invokedAtMs;
      next = byAnswer[answered]
    ) {
      if (newest === null || next.revision > newest.revision) newest = next;
      answered += 1;
    }
    if (newest === null) continue;
    if (later.revision < newest.revision || (later.isWrite && later.revision === newest.revision)) {
      return [`${later.text} is at revision ${later.revision}, after ${newest.text} was at ${newest.revision}`];
    }
  }
  return [];
}
