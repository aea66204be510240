/** Holds back a method's calls of the store's client and of `raftGroup` until its commit (`held-calls.ts`). */

import { measure } from "../../support/memory/size.ts";
import type { CallHolder } from "../../support/platform/held-calls.ts";
import { asOfNow, real } from "./binding-values.ts";
import { afterCall, heldResult, presentOutput } from "./deferred-calls.ts";
import { presentGates } from "./gates.ts";

/** The memory that a waiting call takes beside its arguments, as for a call of a replicated object. */
const callBytes = 8 * 1024;
const maxMeasuredBytes = 64 * 1024 * 1024;

export const holdPackageCall: CallHolder = (args, call) => {
  // A wrapped class can wait, so each request and timer of its call passes its gates.
  if (presentGates() !== undefined || presentOutput() === undefined) return undefined;
  const given = asOfNow(args).map(real);
  const bytes = callBytes + measure(given, maxMeasuredBytes).bytes;
  const result = heldResult(
    afterCall(async (limit = (namespace) => namespace) => await call(given as never, limit as never), bytes),
  );
  // A loop over a list or a watch waits too, so it gets the refusal of `await`.
  return Object.assign(result, { [Symbol.asyncIterator]: () => result.then(() => undefined) });
};
