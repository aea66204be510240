/** Sends requests to Cloudflare's REST API within its rate limits. */

import { backoffMs } from "../../../support/time/backoff.ts";
import { guardCredentials } from "../../../client/base/plain-text.ts";
import { CliError, exitCode, messageOf } from "../exit.ts";
import { networkFailure } from "../network/failure.ts";
import { parseResponse } from "../raft-json.ts";
import { formatDuration } from "../../../support/format.ts";

/**
 * Cloudflare allows 200 requests a second and 1,200 in five minutes. Beyond that it blocks all of a user's calls for five
 * minutes, so some are left for deploys and the dashboard.
 */
const limits = [
  { requests: 180, windowMs: 1000 },
  { requests: 1150, windowMs: 300_000 },
] as const;
/** If Cloudflare reports that at most this many requests remain, the next request waits until the limit is reset. */
const spareRequests = 10;
const blockSeconds = 300;
/** The code of a used-up daily quota. It comes with a 429, like the rate limit, but lasts until the next day. */
const spentQuotaCode = 10_048;
const maxAttempts = 6;
const timeoutMs = 120_000;

export interface Reply {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Buffer;
}

interface Envelope<Result> {
  readonly success?: boolean;
  readonly errors?: readonly { readonly code?: number; readonly message: string }[];
  readonly result: Result;
  readonly result_info?: { readonly cursor?: string; readonly cursors?: { readonly after?: string } };
}

export class CloudflareApi {
  private readonly url: string;
  private readonly token: string;
  private readonly warn: (message: string) => void;
  private sentMs: number[] = [];
  private resumeMs = 0;

  constructor(url: string, token: string, warn: (message: string) => void) {
    guardCredentials(url, "raftctl");
    this.url = url;
    this.token = token;
    this.warn = warn;
  }

  /**
   * Sends a request, and retries it after a lost connection, a server error or the rate limit. Throws if the daily
   * quota is used up. Calls of this method must not overlap.
   */
  async send(method: string, path: string, body?: object): Promise<Reply> {
    for (let attempt = 1; ; attempt += 1) {
      await this.waitForSlot();
      const reply = await this.sendOnce(method, path, body).catch((error: unknown) => {
        if (attempt < maxAttempts) return;
        const cause = networkFailure(this.url, error) ?? messageOf((error as Error).cause ?? error);
        throw new CliError(`Cloudflare's API could not be reached: ${cause}`, exitCode.unavailable);
      });
      if (reply !== undefined && isQuotaSpent(reply)) throw failureOf(reply);
      const isDone = reply !== undefined && (!isTransient(reply) || attempt === maxAttempts);
      const pauseMs = isDone ? 0 : backoffMs(attempt - 1, 500, Infinity);
      this.resumeMs = Date.now() + Math.max(reply ? pauseSeconds(reply) * 1000 : 0, pauseMs);
      if (isDone) return reply;
    }
  }

  private async sendOnce(method: string, path: string, body?: object): Promise<Reply> {
    const response = await fetch(this.url + path, {
      method,
      headers: { authorization: `Bearer ${this.token}`, "content-type": "application/json" },
      signal: AbortSignal.timeout(timeoutMs),
      ...(body !== undefined && { body: JSON.stringify(body) }),
    });
    return { status: response.status, headers: response.headers, body: Buffer.from(await response.arrayBuffer()) };
  }

  private async waitForSlot(): Promise<void> {
    const freeMs = limits.map(({ requests, windowMs }) => (this.sentMs.at(-requests) ?? -Infinity) + windowMs);
    const waitMs = Math.max(this.resumeMs, ...freeMs) - Date.now();
    if (waitMs > 5000) this.warn(`Waiting ${formatDuration(waitMs)} for Cloudflare's rate limit.`);
    if (waitMs > 0) await new Promise((resolve) => void setTimeout(resolve, waitMs));
    this.sentMs = [...this.sentMs.slice(-limits[1].requests), Date.now()];
  }
}

function isQuotaSpent(reply: Reply): boolean {
  const errors = reply.status === 200 ? undefined : parse(reply)?.errors;
  return errors?.some(({ code }) => code === spentQuotaCode) === true;
}

function isTransient({ status }: Reply): boolean {
  return status === 429 || status >= 500;
}

/**
 * Returns how long to wait before the next request. A header such as `Ratelimit: "default";r=50;t=30` says that 50
 * requests remain for 30 seconds. Unlike this class, it also counts the requests of earlier runs and of other programs.
 */
function pauseSeconds({ status, headers }: Reply): number {
  if (status === 429) return Number(/^\d+$/.exec(headers.get("retry-after") ?? "")?.[0] ?? blockSeconds);
  const quotas = [...(headers.get("ratelimit") ?? "").matchAll(/;\s*r=(\d+);\s*t=(\d+)/g)];
  return Math.max(0, ...quotas.map(([, left, seconds]) => (Number(left) <= spareRequests ? Number(seconds) : 0)));
}

/** Throws unless the reply reports a success. */
export function envelopeOf<Result>(reply: Reply): Envelope<Result> {
  const envelope = parse(reply);
  if (reply.status !== 200 || envelope?.success !== true) throw failureOf(reply);
  return envelope as Envelope<Result>;
}

export function failureOf(reply: Reply): CliError {
  const reason = parse(reply)
    ?.errors?.map(({ message }) => message)
    .join("; ");
  const message = `Cloudflare's API returned ${reply.status}: ${reason ?? "an unexpected response"}`;
  if (isQuotaSpent(reply)) {
    const advice =
      "The daily quota of Workers KV is used up. To resume, run the command again after 00:00 UTC, or on a paid plan.";
    return new CliError(message, isTransient(reply) ? exitCode.unavailable : exitCode.refused, advice);
  }
  if (isTransient(reply)) return new CliError(message, exitCode.unavailable, "Run the command again to resume.");
  const hint =
    "Check the ids of the account and the namespace. CLOUDFLARE_API_TOKEN needs Workers KV Storage Read, or Write for --back.";
  return new CliError(message, [401, 403].includes(reply.status) ? exitCode.denied : exitCode.refused, hint);
}

function parse({ body }: Reply): Envelope<unknown> | undefined {
  try {
    return parseResponse(body.toString()) as Envelope<unknown>;
  } catch {
    return undefined;
  }
}
