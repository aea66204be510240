/** Tests the budget of the calls that look for nodes. */

import { expect, test } from "vitest";
import { isOneTooMany, maySearch, shareOfSearch } from "../../../src/group/routing/inquiries.ts";
import type { NodeCall } from "../../../src/group/routing/transport/node-call.ts";
import { internalPath } from "../../../src/node/protocol/calls.ts";
import { memberRecord } from "../../../src/node/protocol/membership.ts";
import { useBudget } from "../../harness/use-budget.ts";

test.each([internalPath.status, memberRecord.path])("open calls of %s stop searches, then such calls", (path) => {
  useBudget();
  const call = { path, timeoutMs: 600 } as NodeCall;
  const state = () => [maySearch(), isOneTooMany(call)];
  const open = () => Array.from({ length: 3072 }, () => shareOfSearch(call));
  const shares = open();
  expect(state()).toEqual([false, false]);
  shares.push(...open());
  expect(state()).toEqual([false, true]);
  expect(isOneTooMany({ ...call, path: internalPath.propose })).toBe(false);
  for (const share of shares) share?.release();
  expect(state()).toEqual([true, false]);
});
