/** `once`. */

import { Breach, demand } from "../../simulation/system/breach.ts";
import { type Call, type Caller, describe, isDenied } from "./caller.ts";
import { checkHoldings, describeHolding, hold, type Holding, leaseTtlMs } from "./holdings.ts";
import type { Ending, Workload } from "./workload.ts";

/** The result if no caller has stored one. */
const lastResult = "the last call";
/** The nodes measure the lease, and the callers their calls. */
const grainMs = 5;

export class OnceWorkload implements Workload {
  readonly calls: Call<string>[] = [];
  private readonly holdings: Holding[] = [];
  private readonly name: string;

  constructor(name: string) {
    this.name = name;
  }

  async act(caller: Caller): Promise<void> {
    const options = { leaseTtlMs, waitMs: caller.random.pick([0, 10_000, 10_000]) };
    await caller.call(this.calls, {}, (call) =>
      caller.raft.once(this.name, options, (place) => hold(this.holdings, caller, call, place)),
    );
  }

  async check({ raft, patienceMs }: Ending): Promise<void> {
    checkHoldings(this.holdings, 1);
    const final = await raft
      .once(this.name, { waitMs: patienceMs }, () => lastResult)
      .catch((error: unknown) => {
        throw new Breach("the next in line gets its turn", `after all callers have left: ${String(error)}`);
      });
    const story = (): string =>
      [`the result is ${final}`, ...this.holdings.map(describeHolding), ...this.calls.map(describe)].join("\n  ");
    const isShared = this.calls.every(({ returned }) => returned === null || returned.result === final);
    demand(isShared, "all callers share one result", story);
    const finished = this.holdings.filter(({ hasReturned }) => hasReturned);
    const stored = finished.find(({ call }) => call.id === final);
    demand(stored !== undefined || final === lastResult, "all callers share one result", story);
    demand(stored === undefined || stored === this.holdings.at(-1), "once means once", story);
    for (const holding of finished) {
      // The work has run, so an error must not say that nothing has happened.
      demand(!isDenied(holding.call), "a definite answer stays true", story);
      if (holding === stored) continue;
      // Its caller must learn that the result is not recorded, and the claim holds others back until it expires.
      const next = this.holdings[this.holdings.indexOf(holding) + 1];
      const hasExpired = (next?.fromMs ?? Infinity) >= holding.call.fromMs + leaseTtlMs - grainMs;
      demand(holding.call.returned === null && hasExpired, "once means once", story);
    }
  }
}
