/**
 * Accounts for the memory of searches, since a request reserves memory for only one open call.
 *
 * A search calls several nodes at once, for example to find their leader. During an outage thousands of requests would
 * do that together, and their open calls could fill the isolate's memory. So `NodeClient` counts each such call, and no
 * new search begins while their budget is used up.
 */

import { internalPath } from "../../node/protocol/calls.ts";
import { memberRecord } from "../../node/protocol/membership.ts";
import { isolate, type Share } from "../../support/memory/memory.ts";
import type { NodeCall } from "./transport/node-call.ts";

const openCallBytes = 8 * 1024;
/** In a busy isolate a call ends long after its timeout. */
const maxLatenessMs = 10_000;
/** Searches that have begun, and checks in the background, go on until their calls take so many times their budget. */
const maxSearchLoad = 2;

/** Whether a request may call several nodes at once, to find one that serves it. */
export function maySearch(): boolean {
  return isolate.memory().load("searches") < 1;
}

/** Counts a call that may be part of a search, until the share is released. */
export function shareOfSearch({ path, timeoutMs }: NodeCall): Share | null {
  if (!isInquiry(path) && path !== internalPath.quorumRead) return null;
  const share = isolate.memory().share("searches");
  share.hold(openCallBytes, timeoutMs + maxLatenessMs);
  return share;
}

/** Whether this call is left out, as if it were lost. Busy nodes in this isolate would keep it in their queues. */
export function isOneTooMany(call: NodeCall): boolean {
  return isInquiry(call.path) && isolate.memory().load("searches") >= maxSearchLoad;
}

function isInquiry(path: NodeCall["path"]): boolean {
  return path === internalPath.status || path === memberRecord.path;
}
