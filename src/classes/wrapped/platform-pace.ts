/** Delays a promise as workerd does, so that the branches of a `Promise.all` interleave as they do in a plain object. */

/** A promise takes two more microtasks on its way through the runtime's native code (2026-12). No guarantee depends on that. */
export function atPlatformPace<Value>(result: Value | Promise<Value>): Promise<Value> {
  return oneMicrotaskLater(oneMicrotaskLater(result));
}

export function oneMicrotaskLater<Value>(result: Value | Promise<Value>): Promise<Value> {
  return Promise.resolve(result).then((value) => value);
}
