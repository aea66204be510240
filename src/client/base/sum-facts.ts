/**
 * Finds the increment that has left its bounds, because the store's refusal has only a code.
 *
 * If a sum would pass its `min` or `max`, the store refuses the whole transaction with `number_below_min` or
 * `number_above_max`.
 */

import { bytesOf, textOf } from "./bytes.ts";
import type { IncrementOperation, Txn, TxnResult } from "./types.ts";

/** The fields that determine whether a sum is within its bounds. */
type Increment = Omit<IncrementOperation["increment"], "ttlMs">;

/** An error of the client or of the binding. */
interface Refusal {
  readonly code: string;
  readonly facts: object;
}

function boundOf(error: unknown): "min" | "max" | undefined {
  const code = (error as Partial<Refusal> | null)?.code;
  return code === "number_below_min" ? "min" : code === "number_above_max" ? "max" : undefined;
}

/**
 * If the error says that an increment has passed a bound, adds the key, the amount and the bound to its `facts`. All
 * three are strings, like a sum in the API's JSON.
 */
export function addSumFacts(error: unknown, increment: Increment): void {
  const bound = boundOf(error);
  if (bound === undefined) return;
  Object.assign((error as Refusal).facts, {
    key: textOf(bytesOf(increment.key) ?? new Uint8Array()),
    by: String(increment.by ?? 1),
    [bound]: increment[bound]?.toString(),
  });
}

/** Returns copies of the increments of both branches, with the nested ones, because the caller may reuse its objects. */
export function incrementsIn(txn: Txn): Increment[] {
  // The HTTP API's names of the branches are accepted too.
  const operations = ["success", "failure", "then", "else"].flatMap(
    (name) => (Reflect.get(txn, name) ?? []) as readonly (Partial<IncrementOperation & { txn: Txn }> | null)[],
  );
  return operations.flatMap((operation) => {
    if (operation?.txn) return incrementsIn(operation.txn);
    if (!operation?.increment) return [];
    const { key, by, min, max } = operation.increment;
    const copy = { key: typeof key === "string" ? key : bytesOf(key), by, min, max };
    return copy satisfies Record<keyof Increment, unknown> as Increment;
  });
}

/**
 * Like `addSumFacts`, for a transaction. The error says whether a `min` or a `max` was passed. If several increments
 * have such a bound, this reads their keys, and names the first increment whose sum would pass its bound. If the read
 * fails, or if all sums fit by then, it adds nothing.
 */
export async function findSumFacts(
  refusal: unknown,
  increments: readonly Increment[],
  send: (txn: Txn) => Promise<TxnResult>,
): Promise<void> {
  const bound = boundOf(refusal);
  if (bound === undefined) return;
  const bounded = increments.filter((increment) => (increment[bound] ?? null) !== null);
  const search = async (): Promise<Increment | undefined> => {
    const { results } = await send({ success: bounded.map(({ key }) => ({ get: { key } })) });
    return bounded.find((increment, at) => {
      const value = results[at]?.kind === "get" ? results[at].entries[0]?.value : undefined;
      const excess = BigInt(value ? textOf(value) : 0) + BigInt(increment.by ?? 1) - BigInt(increment[bound] ?? 0);
      return bound === "min" ? excess < 0n : excess > 0n;
    });
  };
  const found = bounded.length > 1 ? await search().catch(() => undefined) : bounded[0];
  if (found !== undefined) addSumFacts(refusal, found);
}
