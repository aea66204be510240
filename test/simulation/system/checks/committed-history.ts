/** The committed history of the group that remains at the end of a run. */

import type { Change } from "./store-changes.ts";

export class CommittedHistory {
  readonly changes: readonly Change[];
  /** The generation of the remaining group. */
  readonly generation: number;
  /** A recovery may have lost all entries of later terms. */
  readonly survivingTerm: number;
  private readonly byKey: ReadonlyMap<string, readonly Change[]>;

  constructor(changes: readonly Change[], generation: number, survivingTerm = Infinity) {
    this.survivingTerm = survivingTerm;
    this.changes = changes;
    this.generation = generation;
    this.byKey = Map.groupBy(changes, ({ key }) => key);
  }

  /** The changes of a key, oldest first. */
  of(key: string): readonly Change[] {
    return this.byKey.get(key) ?? [];
  }

  /** The last put of a key at a revision. Undefined if the key was missing. */
  at(key: string, revision: number): Change | undefined {
    const last = this.of(key).findLast((change) => change.revision <= revision);
    return last?.type === "put" ? last : undefined;
  }

  /** The keys with a prefix that existed at a revision, oldest first. */
  thereAt(prefix: string, revision: number): readonly Change[] {
    return [...this.byKey.keys()]
      .filter((key) => key.startsWith(prefix))
      .flatMap((key) => this.at(key, revision) ?? [])
      .toSorted((one, other) => one.created - other.created);
  }

  /** All puts of a value. */
  puts(value: string): readonly Change[] {
    return this.changes.filter((change) => change.type === "put" && change.value === value);
  }
}
