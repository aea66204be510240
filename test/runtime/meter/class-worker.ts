/** Calls the counter as a class that extends `Replicated`, and as a wrapped class. */

import { replicas, replicate, Replicated } from "../../../src/index.ts";
import { addOne, createCounter, totalOf } from "./counter.ts";
import { metered } from "./meter.ts";
import { PlainCounter } from "./plain-counter.ts";

export { Meter } from "./meter.ts";

export class Counter extends Replicated {
  static override readonly reads = ["total"];

  protected override onCreate(): void {
    createCounter(this.sql);
  }

  add(): number {
    return addOne(this.sql);
  }

  total(): number {
    return totalOf(this.sql);
  }
}

export class Wrapped extends replicate(PlainCounter) {}

interface Env {
  readonly COUNTER: DurableObjectNamespace<Counter>;
  readonly WRAPPED: DurableObjectNamespace<Wrapped>;
}

const timeoutMs = 60_000;

export default metered<Env>({
  write: ({ env, ctx, name }) => replicas(env.COUNTER).get(name, { ctx, timeoutMs }).add(),
  read: ({ env, ctx, name }) => replicas(env.COUNTER).get(name, { ctx, timeoutMs }).total(),
  alternate({ env, ctx, name, number: length }) {
    const stub = replicas(env.COUNTER).get(name, { ctx, timeoutMs });
    return Promise.all(Array.from({ length }, (_, at) => (at % 2 === 0 ? stub.add() : stub.total())));
  },
  writeWrapped: ({ env, name }) => replicas(env.WRAPPED).getByName(name).add(),
  rotate: ({ env, name, number }) => replicas(env.WRAPPED).getByName(name).rotate(number),
  readWrapped: ({ env, name }) => replicas(env.WRAPPED).getByName(name).total(),
});
