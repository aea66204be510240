/**
 * The model of the key-value store: values, rising revisions, conditions, lists and transactions.
 *
 * A response of null means that the client got none. The revision of such a write is unknown, or "open", until a read
 * returns it.
 *
 * A revision in a response also fixes the order of its operation, which `place` reports, so the search rarely has to
 * guess.
 */

import {
  type Compare,
  describeAnswer,
  describeCall,
  type KeyValueAnswer,
  type KeyValueCall,
  type Seen,
  type Step,
  type WriteCall,
} from "./key-value-call.ts";
import {
  describeState,
  find,
  fingerprint,
  hasFreeRevisions,
  type KeyValueState,
  nothingStored,
  tell,
  write,
} from "./key-value-state.ts";
import { inferOutcomes } from "./infer.ts";
import type { Model } from "./model.ts";

/**
 * Returns a stricter model, for a store that uses all revisions without gaps. Between two known revisions, only as many
 * unanswered writes can then have taken effect as there are unused revisions.
 *
 * @param others revisions of writes that are not in the history
 */
export function modelOfRevisions(others: Iterable<number>): Model<KeyValueState, KeyValueCall, KeyValueAnswer> {
  const known = [...others];
  const begin = (answers: readonly KeyValueAnswer[]): KeyValueState => {
    const given = new Set([...known, ...answers.flatMap((answer) => revisionOf(answer) ?? [])]);
    const sorted = [...given].toSorted((one, other) => one - other);
    const below = (revision: number): number => countBelow(sorted, revision);
    return nothingStored((above, revision) => revision - above - 1 - (below(revision) - below(above + 1)));
  };
  return { ...keyValueModel, begin };
}

export const keyValueModel: Model<KeyValueState, KeyValueCall, KeyValueAnswer> = {
  initial: nothingStored(),

  keysOf(call) {
    switch (call.kind) {
      case "list":
        return call.keys;
      case "transaction":
        return [...call.compare, ...call.success, ...call.failure].map(({ key }) => key);
      default:
        return [call.key];
    }
  },

  step(state, call, answer) {
    const { storeRevision } = answer ?? {};
    if (storeRevision !== undefined && !hasFreeRevisions(state, storeRevision + 1)) return [];
    switch (call.kind) {
      case "get":
        if (answer === null) return [state];
        return answer.kind === "read" ? some(see(state, call.key, answer.seen)) : [];
      case "list":
        if (answer === null) return [state];
        return answer.kind === "listed" ? some(seeAll(state, call.keys, answer.seen)) : [];
      case "put":
      case "delete":
        return stepWrite(state, call, answer);
      case "transaction":
        if (answer === null) return [true, false].flatMap((succeeded) => runBranch(state, call, succeeded, null));
        return answer.kind === "transacted" ? runBranch(state, call, answer.succeeded, answer) : [];
    }
  },

  observes(call, answer) {
    switch (answer.kind) {
      case "written":
        return false;
      case "transacted":
        return call.kind === "transaction" && branchOf(call, answer.succeeded).every(({ kind }) => kind === "get");
      default:
        return true;
    }
  },

  infer: inferOutcomes,

  place(call, answer) {
    const changes = !keyValueModel.observes(call, answer);
    const revision = answer.storeRevision ?? (changes ? revisionOf(answer) : undefined);
    // A read that returns a revision comes after the write with that revision.
    return revision === undefined ? null : 2 * revision + (changes ? 0 : 1);
  },

  mayFollow: (state, place) => hasFreeRevisions(state, place % 2 === 0 ? place / 2 : (place + 1) / 2),

  burden: ({ opened }) => opened,

  fingerprint,

  rank(_call, answer) {
    return keyValueModel.observes(_call, answer) ? 0 : (revisionOf(answer) ?? Number.MAX_SAFE_INTEGER);
  },

  describe: (call, answer) => `${describeCall(call)} → ${answer === null ? "?" : describeAnswer(answer)}`,

  describeState,
};

function countBelow(sorted: readonly number[], limit: number): number {
  let [from, to] = [0, sorted.length];
  while (from < to) {
    const middle = (from + to) >> 1;
    if ((sorted[middle] ?? limit) < limit) from = middle + 1;
    else to = middle;
  }
  return from;
}

function revisionOf(answer: KeyValueAnswer): number | undefined {
  return answer.kind === "written" || answer.kind === "transacted" ? answer.revision : undefined;
}

type Transaction = Extract<KeyValueCall, { readonly kind: "transaction" }>;
type Transacted = Extract<KeyValueAnswer, { readonly kind: "transacted" }>;

const some = (state: KeyValueState | null): readonly KeyValueState[] => (state === null ? [] : [state]);

/** Returns the state after a read has returned this for a key; null if that is impossible. */
function see(state: KeyValueState, key: string, seen: Seen | null): KeyValueState | null {
  const found = find(state, key);
  if (seen === null || found === undefined) return seen === null && found === undefined ? state : null;
  if (found.value !== seen.value) return null;
  return seen.revision === undefined ? state : tell(state, key, seen.revision);
}

function seeAll(state: KeyValueState, keys: readonly string[], seen: ReadonlyMap<string, Seen>): KeyValueState | null {
  return keys.reduce<KeyValueState | null>((so, key) => so && see(so, key, seen.get(key) ?? null), state);
}

/** Returns the state if the condition can have the result `expected`; null otherwise. */
function meet(state: KeyValueState, { key, condition }: Compare, expected: boolean): KeyValueState | null {
  const found = find(state, key);
  if ("exists" in condition) return ((found !== undefined) === condition.exists) === expected ? state : null;
  if ("value" in condition) return ((found?.value ?? null) === condition.value) === expected ? state : null;
  const revision = found === undefined ? 0 : found.revision;
  if (revision !== null) return (revision === condition.revision) === expected ? state : null;
  // The state cannot express that an open revision differs from this one, so the model accepts it.
  return expected ? tell(state, key, condition.revision) : state;
}

function stepWrite(state: KeyValueState, call: WriteCall, answer: KeyValueAnswer | null): readonly KeyValueState[] {
  const { key, condition } = call;
  const compare = condition === undefined ? null : { key, condition };
  switch (answer?.kind) {
    case "refused": {
      const refused = compare === null ? null : meet(state, compare, false);
      return refused === null ? [] : some(wasFound(refused, key, answer.found));
    }
    case "missing":
      return call.kind === "delete" && find(state, key) === undefined ? [state] : [];
    case "written":
    case undefined: {
      const met = compare === null ? state : meet(state, compare, true);
      if (met === null) return [];
      // Deleting a missing key changes nothing. Without a response, this is one possible outcome.
      if (call.kind === "delete" && find(met, key) === undefined) return answer === null ? [state] : [];
      const value = call.kind === "put" ? call.value : null;
      return some(write(met, new Map([[key, value]]), answer?.revision ?? null));
    }
    default:
      return [];
  }
}

function wasFound(state: KeyValueState, key: string, revision: number | null | undefined): KeyValueState | null {
  if (revision === undefined) return state;
  if (revision === null) return find(state, key) === undefined ? state : null;
  return tell(state, key, revision);
}

function branchOf({ success, failure }: Transaction, succeeded: boolean): readonly Step[] {
  return succeeded ? success : failure;
}

/** @param answer null if there was no response */
function runBranch(
  state: KeyValueState,
  call: Transaction,
  succeeded: boolean,
  answer: Transacted | null,
): readonly KeyValueState[] {
  let now = compared(state, call.compare, succeeded);
  const written = new Map<string, string | null>();
  for (const [position, step] of branchOf(call, succeeded).entries()) {
    if (now === null) return [];
    if (step.kind === "get") now = seeWithin(now, written, step.key, answer, position);
    else if (step.kind === "put") written.set(step.key, step.value);
    else if (written.has(step.key) || find(now, step.key) !== undefined) written.set(step.key, null);
  }
  if (now === null || written.size === 0) return some(now);
  return some(write(now, written, answer?.revision ?? null));
}

/** A get returns earlier writes of its own transaction. */
function seeWithin(
  state: KeyValueState,
  written: ReadonlyMap<string, string | null>,
  key: string,
  answer: Transacted | null,
  position: number,
): KeyValueState | null {
  if (answer?.seen === undefined) return state;
  const seen = answer.seen[position] ?? null;
  const own = written.get(key);
  return own === undefined ? see(state, key, seen) : (seen?.value ?? null) === own ? state : null;
}

function compared(state: KeyValueState, compare: readonly Compare[], succeeded: boolean): KeyValueState | null {
  if (succeeded) return compare.reduce<KeyValueState | null>((so, one) => so && meet(so, one, true), state);
  return compare.some((one) => meet(state, one, false) !== null) ? state : null;
}
