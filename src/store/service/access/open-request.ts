/** Counts a request among the open ones while no route does, such as during its authorization. */

import { isolate, requestBytesFor } from "../../../support/memory/memory.ts";
import { ApiError } from "../../../group/base/errors.ts";

/**
 * Throws `overloaded` if there are too many.
 *
 * @param text what the request holds meanwhile, such as its URL
 */
export async function asOpenRequest<Value>(text: string, work: () => Promise<Value>): Promise<Value> {
  const slot = isolate.memory().requests.enter(requestBytesFor(text));
  if (slot === null) throw new ApiError("overloaded", "Too many requests are open in this Worker. Try again later.");
  return await work().finally(() => slot.release());
}
