/** The share of a busy node that each request gets. */

/** For long commands and reads, and for requests that must not wait behind them. */
export interface LoadHooks {
  /**
   * Returns about how many rows `apply` reads or writes for a command, or 0 if they are always few. The leader proposes
   * commands that have much work one after the other, and lets commands without work pass them, so that none waits for
   * all of them. Much work is more than 4,096 rows. Missing: no command has much work.
   */
  workOf?(command: Uint8Array): number;

  /**
   * Whether a node takes this request even while it refuses others because it has too many. Return true for what keeps or
   * ends what a client holds, such as a lock. Missing: no request is urgent.
   */
  isUrgent?(request: Uint8Array, kind: "command" | "query"): boolean;

  /**
   * The same as `query` in steps of a few milliseconds, so that a long read does not hold up other requests. A generator
   * that yields between its steps does it. The node calls this instead of `query` if it exists, and may apply commands
   * between two steps. The result must be that of the state at the first step, or null if later commands have deleted
   * what it still had to read: the node then begins again. A step may yield about how many bytes the read holds so far, so that
   * large reads wait while the isolate's memory is full.
   * Count rows or bytes to decide when to yield, because on Cloudflare the clock stands still while code runs.
   */
  queryInSteps?(query: Uint8Array, timeMs: number): Iterator<unknown, Uint8Array | null, void>;
}
