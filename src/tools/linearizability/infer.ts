/**
 * Infers the outcome of unanswered writes: a value that was read was written before the end of the read.
 *
 * A write that timed out may have taken effect at any later time, or never, and the search for a linearizable order has
 * to try each possibility. But if a read has returned a value that only this write can have stored, the write has
 * succeeded, and did so before that read ended. The model of the key-value store gives such writes that outcome, which
 * shortens the search.
 */

import type { Completion, Operation } from "./history.ts";
import type { KeyValueAnswer, KeyValueCall, Seen, Step } from "./key-value-call.ts";

type KeyValueOperation = Operation<KeyValueCall, KeyValueAnswer>;

/** A way in which a key can have got a value. */
interface Source {
  readonly operation: KeyValueOperation;
  /** For a transaction, whether the write is in its branch for success. True for a single put. */
  readonly succeeded: boolean;
}

/** A value of a key that a read has returned, with the time at which that read ended. */
interface Sighting {
  readonly key: string;
  readonly seen: Seen;
  readonly atMs: number;
}

/** Returns the outcomes that are certain, because only one operation can have written a value that was read. */
export function inferOutcomes(
  operations: readonly KeyValueOperation[],
): ReadonlyMap<KeyValueOperation, Completion<KeyValueAnswer>> {
  const inferred = new Map<KeyValueOperation, Completion<KeyValueAnswer>>();
  if (operations.every(({ completion }) => completion !== null)) return inferred;
  const sources = sourcesOf(operations);
  for (const { key, seen, atMs } of operations.flatMap(sightingsOf)) {
    const source = sources.get(nameOf(key, seen.value));
    if (source === undefined || source === null || source.operation.completion !== null) continue;
    const known = inferred.get(source.operation);
    if (known === undefined) inferred.set(source.operation, { atMs, answer: answerOf(source, seen) });
    else if (atMs < known.atMs) inferred.set(source.operation, { ...known, atMs });
  }
  return inferred;
}

/** Maps each pair of a key and a value to the operation that puts it, or to null if more than one put has that pair. */
function sourcesOf(operations: readonly KeyValueOperation[]): ReadonlyMap<string, Source | null> {
  const sources = new Map<string, Source | null>();
  const add = (operation: KeyValueOperation, step: Step | KeyValueCall, succeeded: boolean): void => {
    if (step.kind !== "put") return;
    const name = nameOf(step.key, step.value);
    sources.set(name, sources.has(name) ? null : { operation, succeeded });
  };
  for (const operation of operations) {
    const { call } = operation;
    if (call.kind === "transaction") {
      for (const step of call.success) add(operation, step, true);
      for (const step of call.failure) add(operation, step, false);
    } else add(operation, call, true);
  }
  return sources;
}

function sightingsOf({ call, completion }: KeyValueOperation): Sighting[] {
  if (completion === null) return [];
  const { answer, atMs } = completion;
  const sighting = (key: string, seen: Seen | null | undefined): Sighting[] => (seen ? [{ key, seen, atMs }] : []);
  if (call.kind === "get" && answer.kind === "read") return sighting(call.key, answer.seen);
  if (call.kind === "list" && answer.kind === "listed") {
    return [...answer.seen].flatMap(([key, seen]) => sighting(key, seen));
  }
  if (call.kind !== "transaction" || answer.kind !== "transacted") return [];
  const steps = answer.succeeded ? call.success : call.failure;
  return steps.flatMap((step, position) => (step.kind === "get" ? sighting(step.key, answer.seen?.[position]) : []));
}

function answerOf({ operation, succeeded }: Source, { revision }: Seen): KeyValueAnswer {
  const told = revision === undefined ? {} : { revision };
  return operation.call.kind === "transaction"
    ? { kind: "transacted", succeeded, ...told }
    : { kind: "written", ...told };
}

function nameOf(key: string, value: string): string {
  return `${key.length} ${key} ${value}`;
}
