/** Records what the application sees, apart from the exceptions that the manual lists. */

import { isDeepStrictEqual } from "node:util";

/**
 * The list in `docs/reference/guarantees.md`, each item with the fields of results that it frees from the comparison. Where the
 * application has to act on an item, a comment quotes it.
 */
export const exceptions = {
  "Calls can wait or be refused": [],
  "Connections can close": [],
  "Timers can be late": [],
  "Revisions can jump upward": ["revision", "modRevision", "createRevision"],
  "Restored keys are written anew": ["version", "updatedAt"],
  "A restore undoes later work": [],
  "Running work stays behind": ["lease"],
  "An import carries no revisions": [],
  "An upgrade can correct results": [],
} as const;

/** The operator takes time, so the clocks of the twins differ. */
const clockFields = ["resetMs"];
const freeFields = new Set<string>([...Object.values(exceptions).flat(), ...clockFields]);

function comparable(field: string, value: unknown): unknown {
  if (freeFields.has(field)) return typeof value;
  if (value instanceof Uint8Array) return new TextDecoder("latin1").decode(value);
  return value instanceof Error ? { threw: "code" in value ? value.code : value.message } : value;
}

export class Transcript {
  chapter = "the start";
  private readonly places = new Map<string, string[]>();
  private isPaused = false;

  add(place: string, seen: unknown): void {
    if (this.isPaused) return;
    const name = `${this.chapter}: ${place}`;
    const lines = this.places.get(name) ?? [];
    lines.push(JSON.stringify(seen, comparable));
    this.places.set(name, lines);
  }

  async without(work: () => Promise<unknown>): Promise<void> {
    this.isPaused = true;
    await work();
    this.isPaused = false;
  }

  differencesFrom(twin: Transcript): object[] {
    return [...new Set([...twin.places.keys(), ...this.places.keys()])].flatMap((place) => {
      const [found, wanted] = [this.at(place), twin.at(place)];
      if (isDeepStrictEqual(found, wanted)) return [];
      return [{ place, onlyHere: surplus(found, wanted), onlyInTwin: surplus(wanted, found) }];
    });
  }

  /** Concurrent calls end in any order, so the results of one place are sorted. */
  private at(place: string): string[] {
    return (this.places.get(place) ?? []).toSorted();
  }
}

function surplus(lines: readonly string[], others: readonly string[]): string[] {
  const rest = [...lines];
  for (const line of others) if (rest.includes(line)) rest.splice(rest.indexOf(line), 1);
  return rest;
}
