/** Accounts for the memory of requests that call several nodes of a group, since their slots cover only one call. */

import { internalPath } from "../../protocol/calls.ts";
import { isolate, type Share } from "../../support/memory.ts";
import { ApiError } from "../errors.ts";
import type { NodeCall } from "./node-call.ts";

const openCallBytes = 8 * 1024;
/** For each node: the call, its answer, and what is built from that. */
const reportBytes = { status: 16 * 1024, metrics: 64 * 1024 } as const;
/** A call that was given up can stay in the queue of its node, and its signal stays until its timeout. */
const repeatedReadBytes = 32 * 1024;
const maxWaitingReports = 1000;
/** A report takes a few rounds of calls. The platform can end its request without running its `finally`. */
const maxReportMs = 10_000;

/** Runs `work` when there is memory for a report of so many nodes. Throws `overloaded` if none becomes free in time. */
export async function withReportMemory<Result>(
  { path, timeoutMs }: Pick<NodeCall, "path" | "timeoutMs">,
  nodes: number,
  work: () => Promise<Result>,
): Promise<Result> {
  const budget = isolate.memory();
  const share = budget.share("reports");
  const bytes = nodes * reportBytes[path === internalPath.metrics ? "metrics" : "status"];
  if (!(await share.take(bytes, budget.waitingFor("reports") < maxWaitingReports ? timeoutMs : 0))) {
    throw new ApiError("overloaded", "Too many requests in this Worker are asking all nodes. Try again later.");
  }
  share.hold(bytes, maxReportMs);
  try {
    return await work();
  } finally {
    share.release();
  }
}

/** Whether a request may call several nodes at once, to find one that serves it. */
export function maySearch(): boolean {
  return isolate.memory().load("searches") < 1;
}

/** Counts a call that may be part of a search, until the share is released. */
export function shareOfSearch({ path, timeoutMs }: NodeCall): Share | null {
  if (path !== internalPath.status && path !== internalPath.quorumRead) return null;
  const share = isolate.memory().share("searches");
  share.hold(openCallBytes, timeoutMs);
  return share;
}

/** Counts a read whose first node has not served it. Throws `overloaded` for a crowd, whose repetitions would only add to the load. */
export function shareOfRepeatedRead(forMs: number): Share {
  const share = isolate.memory().share("repeatedReads");
  if (!share.fits(repeatedReadBytes)) {
    throw new ApiError("overloaded", "Too many reads in this Worker are waiting for a node. Try again later.");
  }
  share.hold(repeatedReadBytes, forMs);
  return share;
}

/** The same for the opening of a stream, which waits for its turn. @param pause throws at the deadline */
export async function shareOfRepeatedOpening(forMs: number, pause: () => Promise<void>): Promise<Share> {
  const share = isolate.memory().share("repeatedOpenings");
  while (!share.fits(repeatedReadBytes)) await pause();
  share.hold(repeatedReadBytes, forMs);
  return share;
}
