/**
 * Reads a value and reserves memory for it, for a request that keeps it during further calls.
 *
 * The isolate's memory budget counts an answer only until its request makes the next call. A copy or a revert reads a
 * value, and then makes further calls before it writes that value again. So it reserves memory for the value here.
 */

import type { RangeOperation } from "../model/model.ts";
import { Deadline } from "../../support/time/time.ts";
import { ApiError } from "../../group/base/errors.ts";
import { failureMessages } from "../../group/routing/refusals.ts";
import type { Found } from "./answers.ts";
import type { StoreClient } from "./store.ts";

/** How many times such a value is in memory: as it was read, and in a command with its fingerprint. */
const valueCopies = 4;
const freeBytes = 4096;

/** A value that does not fit is dropped, and read again when it does. Throws `overloaded` if that takes half the timeout. */
export async function readKept(store: StoreClient, oneKey: RangeOperation): Promise<Found<"range">> {
  const { memory, timeoutMs } = store.target;
  const deadline = new Deadline(timeoutMs);
  const readOrWeigh = async (): Promise<Found<"range"> | number> => {
    const found = await store.withTimeout(deadline.timeoutMs).range(oneKey);
    const bytes = valueCopies * (found.range.items[0]?.valueBytes ?? 0);
    return bytes <= freeBytes || (await memory?.valueShare?.().take(bytes, 0)) !== false ? found : bytes;
  };
  for (;;) {
    const outcome = await readOrWeigh();
    if (typeof outcome !== "number") return outcome;
    memory?.holdAnswer(undefined);
    const isTaken = await memory?.valueShare?.().take(outcome, deadline.remainingMs - timeoutMs / 2);
    if (isTaken !== true) throw new ApiError("overloaded", failureMessages.overloaded);
  }
}
