/** `durable-raft/hono`: rate limits as middleware. */

import type { Context, Env, MiddlewareHandler } from "hono";
import { warn } from "../base/arguments.ts";
import type { LimitOptions, LimitResult, RaftClient, RaftError } from "../index.ts";

export { ipName } from "./ip-name.ts";

type PerRequest<App extends Env, Value> = (c: Context<App>) => Value | Promise<Value>;

export interface RateLimitOptions<App extends Env> extends Pick<LimitOptions, "windowMs" | "sliding" | "timeoutMs"> {
  /** The client, such as `connect()`. */
  readonly raft: RaftClient | PerRequest<App, RaftClient>;
  /** The name of the limit that a request counts against, such as `login/` and its user or IP address. */
  readonly name: PerRequest<App, string>;
  readonly max: number | PerRequest<App, number>;
  /** Default 1. */
  readonly cost?: number | PerRequest<App, number>;
  /** Replaces the plain 429 response. The headers are added to it. */
  readonly onRefused?: (c: Context<App>, result: LimitResult) => Response | Promise<Response>;
  /**
   * Lets a request pass uncounted if the store is unavailable or full. A function decides for each error, and can log it.
   * `timeoutMs` is then 3,000 by default. Invalid arguments and missing rights still go to `onError`.
   */
  readonly failOpen?: boolean | ((c: Context<App>, error: RaftError) => boolean | Promise<boolean>);
}

/** The default of `timeoutMs` with `failOpen`. It is longer than a usual failover. */
const failOpenMs = 3000;

/**
 * Refuses requests over the limit with 429 and `Retry-After`. All responses get `RateLimit` and `RateLimit-Policy`. If
 * the store is unavailable, the `RaftError` goes to the app's `onError`, and the handler does not run, unless
 * `failOpen` is set.
 */
// oxlint-disable-next-line typescript/no-explicit-any -- Hono's own default, with which `c.env` needs no type argument.
export function rateLimit<App extends Env = any>(options: RateLimitOptions<App>): MiddlewareHandler<App> {
  const { raft, name, max, cost, onRefused, failOpen = false, ...rest } = options;
  const timeoutMs = rest.timeoutMs ?? (failOpen === false ? undefined : failOpenMs);
  return async (c, next) => {
    const client = typeof raft === "function" ? await raft(c) : raft;
    const quota = typeof max === "function" ? await max(c) : max;
    const wanted = { ...rest, max: quota, cost: typeof cost === "function" ? await cost(c) : cost };
    const result = await client
      .limit(ownName(c, await name(c), wanted), { ...wanted, ...(timeoutMs !== undefined && { timeoutMs }) })
      .catch(async (error: unknown) => {
        const passes = isOutage(error) && (typeof failOpen === "function" ? await failOpen(c, error) : failOpen);
        if (!passes) throw error;
        if (failOpen === true) warn(`A rate limit lets requests pass uncounted, after the error ${error.code}.`);
      });
    if (result === undefined || result.remaining === Infinity) return await next();
    if (result.allowed) await next();
    else {
      c.res = (await onRefused?.(c, result)) ?? c.text("Too Many Requests", 429);
      c.header("Retry-After", `${seconds(result.retryAfterMs)}`);
    }
    // Both headers are lists, with one item for each limit of a route.
    const policy = `"${quota}-in-${seconds(rest.windowMs)}s"`;
    c.header("RateLimit-Policy", `${policy};q=${Math.floor(quota)};w=${seconds(rest.windowMs)}`, {
      append: true,
    });
    c.header("RateLimit", `${policy};r=${result.remaining};t=${seconds(result.resetMs)}`, { append: true });
  };
}

/**
 * For each request, the counters that its middlewares have used so far, each with the `max` of the first one to use it.
 * A counter is identified by its window and its name.
 */
const usedCounts = new WeakMap<object, Map<string, number>>();

/**
 * Returns the name under which a middleware counts the request. A limit for a whole site and a lower limit for one of
 * its routes often have the same name and window. If they shared a counter, page views would use up the route's limit.
 * So the later middleware adds its `max` to the name. Middlewares with the same `max` do share their counter, because
 * that is how a route adds a cost to the site's budget.
 */
function ownName(c: object, name: string, { max, windowMs, cost, sliding = false }: LimitOptions): string {
  if (cost === 0 || max === Infinity) return name;
  const used = usedCounts.getOrInsertComputed(c, () => new Map());
  const firstMax = used.getOrInsert(`${windowMs} ${sliding} ${name}`, max);
  return `${firstMax}` === `${max}` ? name : `${name}#${max}`;
}

/**
 * Whether `failOpen` may let a request pass after this error. A visitor can cause an invalid name or cost, and would
 * then bypass the limit. A wrong token would disable the limit permanently. So neither counts as an outage.
 */
function isOutage(error: unknown): error is RaftError {
  const { name, code = "" } = Object(error) as Partial<RaftError>;
  return (
    name === "RaftError" && !/^(?:invalid_(?:name|parameter|group)|forbidden|unauthorized|group_not_found)$/.test(code)
  );
}

function seconds(ms: number): number {
  return Math.ceil(ms / 1000);
}
