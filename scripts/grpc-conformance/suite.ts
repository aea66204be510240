/** The checks of one client. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Stage } from "./stage.ts";

/** Runs and counts one check. Returns whether it holds. */
export type Check = (title: string, action: () => Promise<unknown>) => Promise<boolean>;

export interface Suite {
  /** How to install the client. Undefined if it is installed. */
  readonly hint: string | undefined;
  run(stage: Stage, check: Check): Promise<void>;
}

/** Repeats `attempt` until it throws no more. After `timeoutMs`, throws its last error. */
export async function eventually<Result>(attempt: () => Result | Promise<Result>, timeoutMs = 30_000): Promise<Result> {
  const endMs = performance.now() + timeoutMs;
  for (let pauseMs = 10; ; pauseMs = Math.min(500, pauseMs * 1.3)) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > endMs) throw error;
    }
    await sleep(pauseMs);
  }
}
