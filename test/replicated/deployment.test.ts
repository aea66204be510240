/** Tests how a node finds the binding of its own class. */

import { expect, test } from "vitest";
import { replaceBindings } from "../../src/replicated/deferred-calls.ts";
import { nodeEnvironment } from "../../src/replicated/deployment.ts";

class DurableObjectNamespace {
  idFromName(): object {
    return { equals: () => true };
  }
}

test("a node finds its binding behind a proxy that binds each function, as Sentry's does", () => {
  const wrapped = new Proxy(new DurableObjectNamespace(), {
    get: (target, name) => (Reflect.get(target, name) as () => unknown).bind(target),
  });
  const env = nodeEnvironment({ name: "a/n1" } as never, { TEXT: "", NONE: null, CARTS: wrapped });
  expect(Object.is(env.RAFT_NODE, wrapped)).toBe(true);
});

test("an environment whose proxy wraps each binding has its own bindings again after a call", () => {
  const binding = new DurableObjectNamespace();
  const env = { CARTS: binding };
  const wrappers = new Map<object, object>();
  const get = (): object => {
    if (!wrappers.has(env.CARTS)) wrappers.set(env.CARTS, new Proxy(env.CARTS, {}));
    return wrappers.get(env.CARTS) ?? {};
  };
  replaceBindings(new Proxy(env, { get }), {})();
  expect(Object.is(env.CARTS, binding)).toBe(true);
});
