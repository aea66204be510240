/**
 * Distinguishes the methods of a class that callers can reach from those that its node needs.
 *
 * A class that extends `Replicated` is also the Durable Object of a Raft node. The platform delivers Raft's messages to
 * its `fetch`, so the class must not replace that, or the other handlers in `taken`. And a caller can send any name of
 * a method, but must reach neither the hooks nor what the class inherits from the library.
 */

/** The handlers that the node needs itself, each with what a class should use in its place. */
export const taken = {
  fetch: "onRequest()",
  webSocketMessage: "onMessage()",
  webSocketClose: "this.connected()",
  webSocketError: "this.connected()",
} as const;

const hooks: readonly string[] = ["constructor", "onCreate", "onMigrate", "onRequest", "alarm", ...Object.keys(taken)];

/**
 * Gives the object the node's handler of an event. If a field of the class has replaced that handler, it calls
 * `replaced` after the constructor. A wrapper around the handler is allowed. We recognize one because it reads the
 * handler before it sets the field.
 */
export function keepHandler(object: object, name: string, handler: unknown, replaced: () => void): void {
  let isRead = false;
  const get = (): unknown => {
    isRead = true;
    return handler;
  };
  const set = (value: unknown): void => void Object.defineProperty(object, name, { value, writable: true });
  Object.defineProperty(object, name, { get, set, configurable: true });
  void Promise.resolve().then(() => {
    if (!isRead && Object.getOwnPropertyDescriptor(object, name)?.writable !== undefined) replaced();
  });
}

/** Whether a class that inherits from the prototype `base` has defined this method for callers. */
export function isCallable(object: object, base: object, name: string): boolean {
  return !hooks.includes(name) && hasMethod(object, base, name);
}

export function hasMethod(object: object, base: object, name: string): boolean {
  let owner: unknown = Object.getPrototypeOf(object);
  while (owner !== null && owner !== base) {
    const found = Object.getOwnPropertyDescriptor(owner, name);
    if (found !== undefined) return typeof found.value === "function";
    owner = Object.getPrototypeOf(owner);
  }
  return false;
}

/**
 * Returns what is wrong with the `reads` of a class, or null. Each of these slips would make a read cost a write.
 *
 * @param object an instance whose constructor has returned
 */
export function readsError(object: object, base: object, reads: unknown): TypeError | null {
  const { name } = object.constructor;
  if (!Array.isArray(reads)) return new TypeError(`${name}.reads must be an array with the names of methods.`);
  const isMethod = (one: unknown): boolean => typeof one === "string" && isCallable(object, base, one);
  for (const one of reads as unknown[]) {
    if (isMethod(one)) continue;
    return new TypeError(
      `${name}.reads has ${JSON.stringify(one)}, which is not a method that callers can reach. Correct the name, or remove it.`,
    );
  }
  // A field of this name can also hold data.
  const field: unknown = Object.getOwnPropertyDescriptor(object, "reads")?.value;
  if (!Array.isArray(field) || !field.some((one) => isMethod(one) && !reads.includes(one))) return null;
  return new TypeError(`The field reads of ${name} has no effect. Declare it as \`static readonly reads\`.`);
}

export function isAsync(method: unknown): boolean {
  return Object.prototype.toString.call(method) === "[object AsyncFunction]";
}

/**
 * Whether the class declares any method as async. Its synchronous methods can then start that one without awaiting it.
 * `onRequest` does not count, because it runs outside of calls.
 */
export function hasAsyncMethod(object: object, base: object): boolean {
  const owner = Object.getPrototypeOf(object) as object | null;
  if (owner === null || owner === base) return false;
  const members = Object.entries(Object.getOwnPropertyDescriptors(owner));
  return members.some(([name, { value }]) => name !== "onRequest" && isAsync(value)) || hasAsyncMethod(owner, base);
}
