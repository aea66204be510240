/**
 * Lists the proxies that a replicated class gets in place of bindings, stubs and the results of their calls.
 *
 * Such a proxy looks like an empty object, but is not data.
 */

/**
 * For each proxy, a function that returns the real value. If the proxy represents the result of a call, that
 * value exists only once the call has been made.
 */
export const bindingProxies = new WeakMap<object, () => unknown>();

/** @param what begins the message */
export function notData(what: string): TypeError {
  return new TypeError(
    `${what} a binding, a stub or the result of a call that is held back. Use plain data with durable-raft, such as a name in place of a binding, or this.after() to get a result.`,
  );
}
