/** The contract of a workload: calls of the client on one name, and the check of what they were promised. */

import type { RaftClient } from "../../../src/client/index.ts";
import type { Random } from "../../simulation/core/random.ts";
import { type Call, Caller, checkEndings, type Connection, sleep } from "./caller.ts";

/** The deployment after its last fault. */
export interface Ending {
  /** A client that loses no responses. */
  readonly raft: RaftClient;
  /** How long to wait for a lease or a window to end. */
  readonly patienceMs: number;
  /** Whether all nodes have had the same time as the callers. Only then can the callers measure a window. */
  readonly hasTrueClocks: boolean;
}

/** A check uses only what callers have seen, so it holds in virtual time and in real processes of any speed. */
export interface Workload {
  readonly calls: readonly Call[];
  /** Makes one call, and may repeat it as the manual advises. Never throws. */
  act(caller: Caller): Promise<void>;
  /** Reads the final state. Throws a `Breach` for the first broken promise. */
  check(ending: Ending): Promise<void>;
}

/** Lets a few new programs compete, some of them with two calls at a time. */
export async function compete(workload: Workload, connect: () => Connection, random: Random): Promise<void> {
  const callers = ["a", "b", "c", "d"].slice(random.below(2)).map((name) => new Caller(name, connect(), random));
  const threads = callers.flatMap((caller) => (random.chance(0.3) ? [caller, caller] : [caller]));
  const longestPauseMs = random.pick([10, 100, 600]);
  await Promise.all(
    threads.map(async (caller) => {
      for (let left = 1 + random.below(3); left > 0; left -= 1) {
        await sleep(random.below(longestPauseMs));
        await workload.act(caller);
      }
    }),
  );
}

export async function checkWorkload(workload: Workload, ending: Ending): Promise<void> {
  checkEndings(workload.calls);
  await workload.check(ending);
}
