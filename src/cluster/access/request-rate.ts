/** Lets the node that serves a request count it for the caller's rate. */

import { encodeBase64Url } from "../../bytes/base64.ts";
import { internalPath } from "../../protocol/calls.ts";
import type { Access } from "./access.ts";

const encoder = new TextEncoder();

/** The value of `internalHeader.rate`. Undefined for a caller that may send any number of requests. */
export function rateOf({ quotas, scope }: Pick<Access, "quotas" | "scope">): string | undefined {
  const { requestsPerSecond } = quotas;
  return requestsPerSecond === 0 ? undefined : `${requestsPerSecond} ${encodeBase64Url(encoder.encode(scope))}`;
}

const countedPaths: ReadonlySet<string> = new Set([
  internalPath.propose,
  internalPath.proposeAll,
  internalPath.query,
  internalPath.subscribe,
  internalPath.stream,
]);

/** A request may take several calls. Only one of them carries the rate, so that the request counts once. */
export class RequestRate {
  private readonly rate: string;
  private isCounted = false;

  constructor(rate: string) {
    this.rate = rate;
  }

  /** Returns the rate if a call of this path carries it. */
  take(path: string): string | undefined {
    if (this.isCounted || !countedPaths.has(path)) return undefined;
    this.isCounted = true;
    return this.rate;
  }

  /** The node has refused the call, so it did not count. The next one carries the rate. */
  giveBack(): void {
    this.isCounted = false;
  }
}
