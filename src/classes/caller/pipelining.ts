/**
 * Lets a caller await a property of a call's promise, as in `await stub.account().isBanned`.
 *
 * The platform's RPC allows that, so code that was written for it relies on it. Our stubs return ordinary promises, on
 * which `isBanned` would be undefined. So `pipelined` gives a promise a prototype on which any unknown name stands for
 * that property of its later value. It saves no round trip: the property is read in the caller, once the result has
 * arrived.
 */

import { prototypeOf } from "../base/runtime.ts";

type Read = () => Promise<unknown>;

/**
 * Loggers, tracers and test runners look for these names on any value. They stay undefined, so that no such tool calls
 * them.
 */
const probes = /^(?:toJSON|inspect|asymmetricMatch|nodeType|_isMockFunction|\$\$.*|@@.*|__.*__|__esModule)$/;
/**
 * Libraries take a value with such a method for a stream, a generator or an observable. So these members are not functions, but they
 * can still be awaited, because a result can have such a field.
 */
const protocols = new Set(["pipe", "getReader", "throw", "subscribe"]);
/**
 * Makes a member look like an `RpcProperty` of the platform. Cap'n Web awaits a member that looks so, and sends any
 * other as a function. So only the members that stand for getters get this handler.
 */
const asProperty: ProxyHandler<object> = {
  getPrototypeOf: (member) => prototypeOf("RpcProperty") ?? Reflect.getPrototypeOf(member),
  has: (member, name) => name === "then" || name in member,
};

const disposable = {
  [Symbol.dispose](this: Promise<Partial<Disposable> | undefined>): void {
    this.then((value) => value?.[Symbol.dispose]?.()).catch(() => undefined);
  },
};

/** Only the prototype is a proxy, so that the runtime and all libraries still see a native promise. */
const promisePrototype = withProperties(
  Object.create(Promise.prototype, Object.getOwnPropertyDescriptors(disposable)) as object,
  (promise) => promise as Promise<unknown>,
);

/** Returns the same promise, with another prototype. */
export function pipelined<Value>(promise: Promise<Value>): Promise<Value> {
  return Object.setPrototypeOf(promise, promisePrototype) as Promise<Value>;
}

/**
 * Returns a method of a stub that rejects if it is awaited instead of called. With the platform's stub,
 * `await stub.count` returns the value of a getter. Ours only passes calls, so ported code would take the method, or
 * `undefined`, for that value.
 */
export function onlyCallable<Method extends object>(method: Method, name: string, isGetter = false): Method {
  const message = `A stub of replicas() can't read the property ${name}. Make it a method, and call ${name}(). durable-raft only passes calls.`;
  const member = withProperties(method, () => Promise.reject(new TypeError(message)));
  return isGetter ? new Proxy<Method>(member, asProperty) : member;
}

/** Returns a proxy on which each unknown name stands for that property of a later value. */
function withProperties<Base extends object>(base: Base, read: (receiver: unknown) => Promise<unknown>): Base {
  return new Proxy(base, {
    get: (_, name, receiver) =>
      name in base ? Reflect.get(base, name, receiver) : memberOf(() => read(receiver), name),
  });
}

function memberOf(read: Read, name: string | symbol): unknown {
  if (typeof name === "symbol" || probes.test(name)) return undefined;
  if (name === "then" || name === "catch" || name === "finally") {
    return (...args: unknown[]) => Reflect.apply(Promise.prototype[name], read(), args) as unknown;
  }
  const valueIn = (owner: unknown): unknown => (owner as Record<string, unknown>)[name];
  const call = (...args: unknown[]): Promise<unknown> => {
    const result = read().then((owner) => Reflect.apply(valueIn(owner) as () => unknown, owner, args) as unknown);
    // A library can try an optional method, as in `promise.cancel?.()`, and drop the result.
    result.catch(() => undefined);
    return pipelined(result);
  };
  return new Proxy(protocols.has(name) ? {} : call, {
    get: (_, inner) =>
      inner in Object.prototype ? (Reflect.get({}, inner) as unknown) : memberOf(() => read().then(valueIn), inner),
  });
}
