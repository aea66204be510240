/** Reads the headers of internal calls. */

import { type Consistency, internalHeader, type ReadBounds } from "../../protocol/calls.ts";

/** How recent the state of a read must be, and how long the read may wait for that. */
export interface Freshness {
  readonly consistency: Consistency;
  readonly bounds: ReadBounds;
  readonly timeoutMs: number;
}

const defaultTimeoutMs = 10_000;

/** The group and the node that a call addresses; empty strings for missing headers. */
export function addressedNode(headers: Headers): { readonly group: string; readonly node: string } {
  return { group: headers.get(internalHeader.group) ?? "", node: headers.get(internalHeader.node) ?? "" };
}

/** How long the caller still waits. */
export function timeoutMsOf(headers: Headers): number {
  const given = Number(headers.get(internalHeader.timeoutMs) ?? Number.NaN);
  return Number.isFinite(given) && given > 0 ? given : defaultTimeoutMs;
}

export function freshnessOf(headers: Headers): Freshness {
  const consistency = headers.get(internalHeader.consistency) === "stale" ? "stale" : "linearizable";
  return { consistency, bounds: boundsOf(headers), timeoutMs: timeoutMsOf(headers) };
}

function boundsOf(headers: Headers): ReadBounds {
  const maxStalenessMs = headers.get(internalHeader.maxStalenessMs);
  const minIndex = headers.get(internalHeader.minIndex);
  return {
    ...(maxStalenessMs === null ? {} : { maxStalenessMs: Number(maxStalenessMs) }),
    ...(minIndex === null ? {} : { minIndex: Number(minIndex) }),
  };
}
