/** Finds what two sequences of lines or tokens have in common. */

export interface DiffLine {
  readonly sign: " " | "-" | "+";
  readonly text: string;
}

/** The search needs memory in the square of this. Beyond it, only the common beginning and end are found. */
const maxEdits = 2000;

/** The index of an unchanged part, in the old sequence and in the new one. */
type Match = readonly [old: number, fresh: number];

/** Returns the unchanged parts in order, and then the ends of both sequences. */
function matchesOf(old: readonly string[], fresh: readonly string[]): Match[] {
  const shorter = Math.min(fresh.length, old.length);
  let [head, tail] = [0, 0];
  while (head < shorter && fresh[head] === old[head]) head += 1;
  while (tail < shorter - head && fresh.at(-1 - tail) === old.at(-1 - tail)) tail += 1;
  const [oldEnd, freshEnd] = [old.length - tail, fresh.length - tail];
  const middle = search(old.slice(head, oldEnd), fresh.slice(head, freshEnd));
  return [
    ...Array.from({ length: head }, (_, at): Match => [at, at]),
    ...middle.map(([from, to]): Match => [head + from, head + to]),
    ...Array.from({ length: tail + 1 }, (_, at): Match => [oldEnd + at, freshEnd + at]),
  ];
}

/** Myers' algorithm. Its time grows with the number of edits, so a long value with distant edits is still exact. */
function search(old: readonly string[], fresh: readonly string[]): Match[] {
  /** For each number of edits, and of deletions among them: how far a path gets in `old`. */
  const reached: Int32Array[] = [];
  const stepTo = (edits: number, deletions: number): { start: number; before: number } => {
    const inserted = reached[edits - 1]?.[deletions] ?? -1;
    const deleted = (reached[edits - 1]?.[deletions - 1] ?? -1) + 1;
    return inserted >= deleted ? { start: inserted, before: deletions } : { start: deleted, before: deletions - 1 };
  };
  const pathTo = (lastEdits: number, lastDeletions: number): Match[] => {
    const matches: Match[] = [];
    for (let [edits, deletions] = [lastEdits, lastDeletions]; edits >= 0; edits -= 1) {
      const { start, before } = stepTo(edits, deletions);
      const end = reached[edits]?.[deletions] ?? 0;
      for (let at = end - 1; at >= start; at -= 1) matches.push([at, at + edits - 2 * deletions]);
      deletions = before;
    }
    return matches.toReversed();
  };
  for (let edits = 0; edits <= maxEdits; edits += 1) {
    const row = (reached[edits] = new Int32Array(edits + 1));
    for (let deletions = 0; deletions <= edits; deletions += 1) {
      const shift = edits - 2 * deletions;
      let at = stepTo(edits, deletions).start;
      while (at < old.length && old[at] === fresh[at + shift]) at += 1;
      row[deletions] = at;
      if (at >= old.length && at + shift >= fresh.length) return pathTo(edits, deletions);
    }
  }
  return [];
}

/** For each new part, the index of the old part that it keeps or replaces. Undefined for an added part. */
export function originsOf(old: readonly string[], fresh: readonly string[]): (number | undefined)[] {
  const origins: (number | undefined)[] = [];
  let next = 0;
  for (const [from, to] of matchesOf(old, fresh)) {
    for (; origins.length < to; next += 1) origins.push(next < from ? next : undefined);
    origins.push(from);
    next = from + 1;
  }
  return origins.slice(0, -1);
}

export function diffLines(before: string, after: string): DiffLine[] {
  const [old, fresh] = [before.split("\n"), after.split("\n")];
  const matches = matchesOf(old, fresh);
  return matches.flatMap(([from, to], at): DiffLine[] => {
    const [lastFrom, lastTo] = matches[at - 1] ?? [-1, -1];
    return [
      ...old.slice(lastFrom + 1, from).map((text) => ({ sign: "-" as const, text })),
      ...fresh.slice(lastTo + 1, to).map((text) => ({ sign: "+" as const, text })),
      ...old.slice(from, from + 1).map((text) => ({ sign: " " as const, text })),
    ];
  });
}

const contextLines = 3;

/** Replaces each long run of unchanged lines by its length, so that the changes are in sight. */
export function foldLines(lines: readonly DiffLine[]): (DiffLine | number)[] {
  const folded: (DiffLine | number)[] = [];
  for (const [at, line] of lines.entries()) {
    const near = lines.slice(Math.max(0, at - contextLines), at + contextLines + 1);
    const last = folded.at(-1);
    if (lines.length <= 4 * contextLines || near.some(({ sign }) => sign !== " ")) folded.push(line);
    else if (typeof last === "number") folded[folded.length - 1] = last + 1;
    else folded.push(1);
  }
  return folded;
}
