/** The options of a stub, and their check. */

import { ApiError } from "../../group/base/errors.ts";

export interface ReplicaOptions {
  /**
   * How long a call may take, in milliseconds, including its wait for earlier calls of the stub. If the method waits for
   * the outside, this limits only the part up to its first wait. Default 10,000, and 30,000 for a call from a replicated
   * method. The default starts again whenever an earlier call of the stub is answered.
   */
  readonly timeoutMs?: number;
  /** `stale`: reads come from any node, and may be behind. Default `linearizable`. */
  readonly consistency?: "linearizable" | "stale";
  /**
   * Makes this the stub of one call, which you can repeat within a day: it takes effect once, and each repetition gets the
   * first result. Another method or other arguments get `idempotency_key_reused`. A method that throws leaves the key
   * unused, and the methods in `static reads` ignore it. Null counts as absent. A class from `replicate()` refuses a key.
   */
  readonly key?: string | null | undefined;
  /**
   * The context of the Worker's present request. With it, concurrent calls of an isolate to one object share requests, so a busy
   * object serves more of them. The context of a Durable Object has no effect.
   */
  readonly ctx?: Pick<ExecutionContext, "waitUntil">;
  /**
   * Whether this Worker relays the WebSockets of a wrapped class, so that it can close them if the leader hangs. That takes
   * CPU time for each message. Default true.
   */
  readonly watchesSockets?: boolean;
}

const known = ["timeoutMs", "consistency", "key", "ctx", "watchesSockets", "locationHint"];

/**
 * @param isPlatformCall whether the stub comes from `getByName` or an id. Routers such as partyserver's pass all their
 *   own options there, and the platform ignores them
 */
export function checkOptions(options: ReplicaOptions, isPlatformCall: boolean): void {
  const { timeoutMs = 1, consistency = "stale" } = options;
  const unknown = Object.keys(options).find((name) =>
    isPlatformCall ? name === "idempotencyKey" : !known.includes(name),
  );
  if (unknown !== undefined) refuse(`Unknown option \`${unknown}\`. Use ${known.join(", ")}.`);
  if (typeof timeoutMs !== "number" || !(timeoutMs > 0)) refuse("`timeoutMs` must be a positive number.");
  if (!["linearizable", "stale"].includes(consistency)) refuse('`consistency` must be "linearizable" or "stale".');
}

function refuse(message: string): never {
  throw new ApiError("invalid_parameter", message);
}
