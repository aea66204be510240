/** One wrapped object with its callers, whose nodes are observed after each event. */

import { type Replica, replicate } from "../../../../src/index.ts";
import { Random } from "../../../simulation/core/random.ts";
import type { StoredObject } from "../../../simulation/system/object.ts";
import type { Timeline } from "../../../simulation/system/timeline.ts";
import type { TraceHash } from "../../../simulation/system/trace-hash.ts";
import { Application, nodes } from "../application.ts";
import { History } from "./history.ts";
import type { Program } from "./program.ts";
import { type Outside, present, Waiter } from "./waiter.ts";

class Wrapped extends replicate(Waiter) {}

/** What a caller has got so far. */
export interface Outcome<Value> {
  hasEnded: boolean;
  value?: Value;
  error?: unknown;
}

const maxCallMs = 120_000;

export class Scene implements Outside {
  readonly deployment: Application;
  readonly timeline: Timeline;
  readonly history = new History((error) => this.timeline.fail(error));
  readonly random: Random;
  readonly mayBlock: boolean;
  readonly nodes: readonly StoredObject[];
  readonly calls = new Map<Program, Outcome<unknown>>();
  /** The node that has run the last turn. */
  leader: StoredObject;
  /** Is called once, in the next turn that writes. */
  inNextTurn: (() => void) | null = null;

  constructor(seed: number, trace: TraceHash) {
    const deployment = new Application(seed, trace, { nodeClass: Wrapped });
    deployment.service.onSent = (path) => this.onSent(path);
    this.deployment = deployment;
    this.timeline = deployment.timeline;
    this.random = new Random(seed, "plot");
    this.mayBlock = seed % 3 === 0;
    this.nodes = nodes.map((id) => deployment.object(`a/${id}`));
    this.leader = this.nodes[0]!;
    present.outside = this;
  }

  onTurn(node: string, step: string): void {
    const { inNextTurn, deployment } = this;
    deployment.runtime.note(node, `runs ${step}`);
    [this.leader, this.inNextTurn] = [deployment.object(node), null];
    inNextTurn?.();
  }

  /** The event that releases a call can also apply its turn, and its node is observed only afterwards. */
  onSent(path: string): void {
    const [step = "", turn] = path.split("/");
    this.timeline.after(0, this.timeline.self, () => this.history.released(step, Number(turn), this.nodes));
  }

  /** Advances time, at most until `isDone` holds. */
  async pass(durationMs: number, isDone = (): boolean => false): Promise<void> {
    await this.timeline.run(this.timeline.nowMs + durationMs, () => {
      this.observe();
      return isDone();
    });
  }

  /** Starts work in one of the calling isolates. */
  start<Value>(work: (stub: Replica<Waiter>) => Promise<Value>): Outcome<Value> {
    const { actor, objects } = this.deployment.isolate(this.random);
    const outcome: Outcome<Value> = { hasEnded: false };
    this.timeline.after(0, actor, () => {
      work(objects.get("a") as unknown as Replica<Waiter>).then(
        (value) => Object.assign(outcome, { hasEnded: true, value }),
        (error: unknown) => Object.assign(outcome, { hasEnded: true, error }),
      );
    });
    return outcome;
  }

  call(program: Program): Outcome<readonly number[]> {
    const [{ history }, { runtime }] = [this, this.deployment];
    const outcome = this.start(async (stub) => {
      const { acknowledged } = history;
      runtime.note("caller", `calls ${JSON.stringify(program)}`);
      const heads = await stub.run(program);
      runtime.note("caller", `gets ${heads.join()} for ${program.name}`);
      history.returned(program.name, heads, acknowledged);
      return heads;
    });
    this.calls.set(program, outcome);
    return outcome;
  }

  async ended(outcomes: readonly Outcome<unknown>[]): Promise<void> {
    await this.pass(maxCallMs, () => outcomes.every(({ hasEnded }) => hasEnded));
  }

  /** Waits for work that no fault may fail. */
  async succeeded<Value>(what: string, outcome: Outcome<Value>): Promise<Value> {
    await this.ended([outcome]);
    this.history.demand("ends", "value" in outcome, `${what} has got ${String(outcome.error)}`);
    await this.verdict();
    return outcome.value as Value;
  }

  /** Throws the first broken promise. */
  async verdict(): Promise<void> {
    this.timeline.after(0, this.timeline.self, () => undefined);
    await this.pass(0);
  }

  /** Only the node of the last event can have changed. */
  private observe(): void {
    const node = this.deployment.objects.get(this.timeline.current.name.split("#")[0]!);
    if (node !== undefined) this.history.observe(node.name, node.sql);
  }
}
