/** `withLock` and `withPermit`. */

import type { KeptPlace, RaftClient } from "../../../src/client/index.ts";
import { Breach, demand } from "../../simulation/system/breach.ts";
import { type Call, type Caller, describe, hasCode } from "./caller.ts";
import { checkHoldings, describeHolding, hold, type Holding, leaseTtlMs } from "./holdings.ts";
import type { Ending, Workload } from "./workload.ts";

/** Calls `withLock` or `withPermit`. */
type Enter = (
  raft: RaftClient,
  options: { readonly slots: number; readonly ttlMs: number; readonly waitMs: number },
  work: (place: KeptPlace) => Promise<string>,
) => Promise<string>;

export class QueueWorkload implements Workload {
  readonly calls: Call<string>[] = [];
  private readonly holdings: Holding[] = [];
  private readonly slots: number;
  private readonly enter: Enter;

  constructor(slots: number, enter: Enter) {
    this.slots = slots;
    this.enter = enter;
  }

  async act(caller: Caller): Promise<void> {
    const options = { slots: this.slots, ttlMs: leaseTtlMs, waitMs: caller.random.pick([0, 300, 10_000, 10_000]) };
    await caller.call(this.calls, {}, (call) =>
      this.enter(caller.raft, options, (place) => hold(this.holdings, caller, call, place)),
    );
  }

  async check({ raft, patienceMs }: Ending): Promise<void> {
    checkHoldings(this.holdings, this.slots);
    for (const call of this.calls) this.checkOutcome(call);
    // With one slot, the caller waits for all earlier places to end.
    const options = { slots: 1, ttlMs: patienceMs, waitMs: patienceMs };
    await this.enter(raft, options, () => Promise.resolve("")).catch((error: unknown) => {
      throw new Breach("the next in line gets its turn", `after all callers have left: ${String(error)}`);
    });
  }

  private checkOutcome(call: Call<string>): void {
    const holding = this.holdings.find((one) => one.call === call);
    const message = (): string => `${describe(call)}; ${holding ? describeHolding(holding) : "its work never began"}`;
    if (call.returned !== null) {
      const isProtected = holding?.hasReturned === true && !holding.isLost && call.returned.result === call.id;
      demand(isProtected, "a definite answer stays true", message);
    }
    if (hasCode(call, "lock_held")) demand(holding === undefined, "a definite answer stays true", message);
    if (holding?.isLost === true) demand(hasCode(call, "lock_not_held"), "a definite answer stays true", message);
  }
}
