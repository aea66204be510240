/** `limit`, with a window that outlasts the run, so that its count is exact, or with one that ends again and again. */

import type { LimitResult } from "../../../src/client/index.ts";
import type { Random } from "../../simulation/core/random.ts";
import { demand } from "../../simulation/system/breach.ts";
import { type Call, type Caller, describe, isDenied, sleep } from "./caller.ts";
import type { Ending, Workload } from "./workload.ts";

type LimitCall = Call<LimitResult> & { readonly cost: number };

const lastingMs = 30 * 86_400_000;
const shortMs = 1000;
/** Cluster time has whole milliseconds. */
const grainMs = 2;

export class LimitWorkload implements Workload {
  readonly calls: LimitCall[] = [];
  private readonly name: string;
  private readonly rule: { readonly max: number; readonly windowMs: number; readonly sliding: boolean };

  constructor(name: string, random: Random) {
    this.name = name;
    const windowMs = random.chance(0.7) ? lastingMs : shortMs;
    this.rule = { max: 3 + random.below(windowMs === shortMs ? 2 : 10), windowMs, sliding: random.chance(0.5) };
  }

  async act(caller: Caller): Promise<void> {
    const { raft, random } = caller;
    for (let left = 3; left > 0; left -= 1) {
      const options = { ...this.rule, cost: random.pick([1, 1, 1, 2]), timeoutMs: random.pick([1000, 10_000]) };
      await caller.call(this.calls, { cost: options.cost }, () => raft.limit(this.name, options));
      if (this.rule.windowMs === shortMs) await sleep(random.below(shortMs / 2));
    }
  }

  async check({ raft, patienceMs, hasTrueClocks }: Ending): Promise<void> {
    const { max, windowMs } = this.rule;
    const read = (): Promise<LimitResult> => raft.limit(this.name, { ...this.rule, cost: 0 });
    if (windowMs === lastingMs || hasTrueClocks) this.checkPeriods();
    for (const call of this.calls) if (call.returned !== null) this.checkDecision(call, call.returned.result);
    if (windowMs === lastingMs) {
      const [fromMs, result] = [performance.now(), await read()];
      const last = { id: "the last read", fromMs, toMs: performance.now(), returned: { result }, error: null, cost: 0 };
      return this.checkCount(last, max - result.remaining);
    }
    for (const endMs = performance.now() + patienceMs; (await read()).remaining < max; await sleep(shortMs)) {
      demand(performance.now() < endMs, "a refusal has a cause", () => this.story("the window does not end"));
    }
  }

  private checkDecision(call: LimitCall, { allowed, remaining, retryAfterMs }: LimitResult): void {
    const { max, windowMs } = this.rule;
    if (allowed) return this.checkCount(call, max - remaining - call.cost);
    const hasCause = this.mostBefore(call) + call.cost > max && remaining < call.cost;
    demand(hasCause, "a refusal has a cause", () => this.story(describe(call)));
    // A call of a sliding window may count for a slice longer.
    const isInTime = retryAfterMs > 0 && retryAfterMs <= windowMs + Math.ceil(windowMs / 60);
    demand(isInTime, "a refusal has a cause", () => this.story(describe(call)));
  }

  /** @param count the cost of the other calls in the window, as this call reports it */
  private checkCount(call: LimitCall, count: number): void {
    const message = (): string => this.story(`${describe(call)} met a count of ${count}`);
    demand(count <= this.mostBefore(call), "once means once", message);
    if (this.rule.windowMs !== lastingMs) return;
    const least = costOf(this.calls.filter((other) => isAdmitted(other) && other.toMs < call.fromMs));
    demand(count >= least, "a limit admits at most its maximum", message);
  }

  /** The cost of all other calls that can have been counted before this one was decided. */
  private mostBefore(call: LimitCall): number {
    const mayCount = (other: LimitCall): boolean => (other.returned === null ? !isDenied(other) : isAdmitted(other));
    return costOf(this.calls.filter((other) => other !== call && other.fromMs <= call.toMs && mayCount(other)));
  }

  /** A period can hold the end of one short fixed window and the start of the next. */
  private checkPeriods(): void {
    const { max, windowMs, sliding } = this.rule;
    const admitted = this.calls.filter(isAdmitted);
    for (const { fromMs: startMs } of admitted) {
      const cost = costOf(
        admitted.filter(({ fromMs, toMs }) => fromMs >= startMs && toMs < startMs + windowMs - grainMs),
      );
      const message = (): string => this.story(`a cost of ${cost} was admitted from ${startMs.toFixed(0)} on`);
      demand(
        cost <= (sliding || windowMs === lastingMs ? max : 2 * max),
        "a limit admits at most its maximum",
        message,
      );
    }
  }

  private story(finding: string): string {
    const calls = this.calls.map((call) => `\n  cost ${call.cost}: ${describe(call)}`);
    return `${finding}, with ${JSON.stringify(this.rule)}${calls.join("")}`;
  }
}

function isAdmitted({ returned }: LimitCall): boolean {
  return returned?.result.allowed === true;
}

function costOf(calls: readonly LimitCall[]): number {
  return calls.reduce((sum, { cost }) => sum + cost, 0);
}
