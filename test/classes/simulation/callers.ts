/** Runs the calls of a test against the object "a" of any class, in virtual time. */

import type { Replica } from "../../../src/classes/caller/replicas.ts";
import type { ReplicaOptions } from "../../../src/classes/caller/options.ts";
import { Random } from "../../simulation/core/random.ts";
import { TraceHash } from "../../simulation/system/trace-hash.ts";
import { Application, type Isolate } from "./application.ts";

export class Callers<Class> {
  readonly deployment: Application;
  readonly isolate: Isolate;

  constructor(seed: number, nodeClass: unknown) {
    this.deployment = new Application(seed, new TraceHash(), { nodeClass });
    this.isolate = this.deployment.isolate(new Random(seed, "caller"));
  }

  get(options?: ReplicaOptions): Replica<Class> {
    return this.isolate.objects.get("a", options) as unknown as Replica<Class>;
  }

  async run<Result>(work: () => Promise<Result>): Promise<Result> {
    const [result] = await this.runAll([[0, work]]);
    return result as Result;
  }

  /** Starts each function after its delay, and returns when all have ended. */
  async runAll<Result>(works: readonly (readonly [afterMs: number, work: () => Promise<Result>])[]): Promise<Result[]> {
    const { timeline } = this.deployment;
    const outcomes: Promise<Result>[] = [];
    let ended = 0;
    const end = (): void => void (ended += 1);
    for (const [at, [afterMs, work]] of works.entries()) {
      timeline.after(afterMs, this.isolate.actor, () => void (outcomes[at] = work()).then(end, end));
    }
    await timeline.run(timeline.nowMs + 120_000, () => ended === works.length);
    if (ended < works.length) throw new Error(`${works.length - ended} calls hang.`);
    return await Promise.all(outcomes);
  }

  async pass(ms: number): Promise<void> {
    await this.deployment.timeline.run(this.deployment.timeline.nowMs + ms, () => false);
  }
}
