/** Compares each result that a leader has predicted with the one that it applies, also after a restart. */

import { equalBytes } from "../../../../src/support/bytes/compare.ts";
import { Applier, type Results } from "../../../../src/node/turn/applier.ts";
import type { Entry } from "../../../../src/raft/entry.ts";
import { type Insides, patchMethod } from "../patch.ts";

interface Told {
  readonly data: Uint8Array;
  readonly result: Uint8Array;
}

/** By node and entry. The groups of a run share these names, so the command is compared too. */
const told = new Map<string, Told>();
let fail: ((message: string) => void) | null = null;

/**
 * Begins the check for a new run. A node asserts this itself, but it forgets its predictions when it restarts.
 *
 * @param onDifference null for a run that changes the tables of nodes
 */
export function checkPredictions(onDifference: typeof fail): void {
  told.clear();
  fail = onDifference;
}

function nameOf(applier: Insides, { index, term, timeMs }: Entry): string {
  return `entry ${index} of term ${term} at ${timeMs} ms on ${(applier as unknown as Applier)["driver"].raft.id}`;
}

patchMethod(Applier.prototype, "hold", (self, inputs, original) => {
  const [entry, result] = inputs as [Entry, Uint8Array | null];
  if (result !== null) told.set(nameOf(self, entry), { data: entry.data, result });
  return original(...inputs);
});

patchMethod(Applier.prototype, "apply", (self, [committed, holdMs], original) => {
  const results = original(committed, holdMs) as Results;
  for (const entry of told.size > 0 ? (committed as Entry[]) : []) {
    const name = nameOf(self, entry);
    const [predicted, applied] = [told.get(name), results.get(entry.index)];
    if (predicted === undefined || !equalBytes(predicted.data, entry.data)) continue;
    if (applied instanceof Uint8Array && !equalBytes(applied, predicted.result)) {
      fail?.(`the result of ${name} differs from the one that its caller got`);
    }
  }
  return results;
});
