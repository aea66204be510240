/** Checks that stale reads were as new as promised. */

import type { KeyValueOperation, StaleSeen } from "./record.ts";

/** @returns one line for each violation */
export function checkStaleReads(reads: readonly StaleSeen[], operations: readonly KeyValueOperation[]): string[] {
  const written = firstWrites(operations);
  return reads.flatMap((read) => {
    const { client, key, value, revision, floor, atMs, promise } = read;
    const named = `${client} read ${key} = ${value ?? "missing"} at revision ${revision}`;
    if (revision < floor) return [`${named}, older than revision ${floor}, which holds ${promise}`];
    if (value !== null && !((written.get(value) ?? Number.POSITIVE_INFINITY) <= atMs)) {
      return [`${named}, which no client had written`];
    }
    return [];
  });
}

/** The time of the first attempt to write each value. */
function firstWrites(operations: readonly KeyValueOperation[]): Map<string, number> {
  const first = new Map<string, number>();
  const wrote = (value: string, atMs: number): void => {
    first.set(value, Math.min(first.get(value) ?? Number.POSITIVE_INFINITY, atMs));
  };
  for (const { call, invokedAtMs } of operations) {
    if (call.kind === "put") wrote(call.value, invokedAtMs);
    if (call.kind !== "transaction") continue;
    for (const step of call.success) if (step.kind === "put") wrote(step.value, invokedAtMs);
  }
  return first;
}
