/** Builds a wrapper that has all the members of an object, whichever those are. */

type Method = (...args: unknown[]) => unknown;

/**
 * Adds the members of `inner` that `own` does not have, as getters. A member may be missing for a while, so each
 * getter asks `inner` again.
 *
 * @param wrap returns what stands for a method, given a function that calls it
 */
export function forwarding<Own extends object>(
  inner: object,
  own: Own,
  wrap: (name: string, call: Method) => Method,
): Own {
  for (const name of memberNames(inner).filter((one) => !(one in own))) {
    const method = wrap(name, (...args) => Reflect.apply(Reflect.get(inner, name) as Method, inner, args));
    const get = (): unknown => {
      const member: unknown = Reflect.get(inner, name);
      return typeof member === "function" ? method : member;
    };
    Object.defineProperty(own, name, { enumerable: true, configurable: true, get });
  }
  return own;
}

/** Includes the members of prototypes. */
function memberNames(object: object | null): readonly string[] {
  if (object === null || object === Object.prototype) return [];
  return [...Object.getOwnPropertyNames(object), ...memberNames(Reflect.getPrototypeOf(object))];
}
