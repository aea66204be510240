/** Tests how a node finds its binding and its storage behind the wrappers of a library. */

import { expect, test } from "vitest";
import { replaceBindings } from "../../../src/classes/sandbox/deferred-calls.ts";
import { nodeEnvironment } from "../../../src/classes/calls/deployment.ts";
import { guardContext } from "../../../src/classes/instance/guarded-context.ts";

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

test("a node uses the storage of the platform, and not the traced one of a derived context", () => {
  const [sql, kv] = [Object.create({}) as object, Object.create({}) as object];
  const storageOf = (name: string): object => Object.create({ sql, kv, sync: () => name }) as object;
  const traced = { storage: { value: storageOf("traced"), configurable: true } };
  const derived = Object.create({ storage: storageOf("own") }, traced) as never;
  expect(guardContext(derived, {} as never, {} as never).storage.sync()).toBe("own");
});
