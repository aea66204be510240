/** Calls the counter as a plain Durable Object. */

import { countRequest, metered } from "./meter.ts";
import type { PlainCounter } from "./plain-counter.ts";

export { Meter } from "./meter.ts";
export { PlainCounter as Counter } from "./plain-counter.ts";

interface Env {
  readonly COUNTER: DurableObjectNamespace<PlainCounter>;
}

function counter(env: Env, name: string): DurableObjectStub<PlainCounter> {
  countRequest();
  return env.COUNTER.getByName(name);
}

export default metered<Env>({
  write: ({ env, name }) => counter(env, name).add(),
  read: ({ env, name }) => counter(env, name).total(),
});
