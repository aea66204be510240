/**
 * Applies the platform's rules for the members of a reference, whichever way it leaves its class.
 *
 * The library runs the calls of a reference itself, because their writes must be replicated. It must then expose the
 * same members as the platform would: the inherited methods of a target, for example, but not its own fields.
 */

import { contentsOf } from "./containers.ts";
import { isOfPlatform, OpenTarget } from "./runtime.ts";

/**
 * The receiver of a function gets a list of the names of its fields. If the list has this entry, the function can have
 * a field of any name.
 */
export const anyField = "#any";

/**
 * Whether the value is a target, of which a receiver reaches the inherited members and not the own fields. A target
 * that is also a function is a stub of the platform, or a member of such a stub.
 */
export function isTarget(value: unknown): boolean {
  return isOfPlatform(value, "RpcTarget", "RpcStub", "RpcPromise", "RpcProperty");
}

/** Follows a path of names, and runs its getters. A receiver reaches what a target inherits, and the fields of functions and plain objects. */
export function memberAt(reference: object, path: readonly string[]): [member: unknown, owner: unknown] {
  let [member, owner]: unknown[] = [reference];
  for (const name of path) {
    const part = Object(member) as object;
    const hasFields = typeof part === "function" || contentsOf(part)?.kind === "plain";
    const isReachable = isTarget(part) ? !Object.hasOwn(part, name) : hasFields && Object.hasOwn(part, name);
    if (!isReachable || name in Object.prototype) throw missingMethod(name);
    [member, owner] = [Reflect.get(part, name) as unknown, part];
    if (member === undefined && !(name in part)) throw missingMethod(name);
  }
  return [member, owner];
}

/** Returns the names of the getters that a reference inherits, and runs none of them. */
export function gettersOf(reference: object): string[] {
  const owner = Reflect.getPrototypeOf(reference);
  if (owner === null || owner === Object.prototype || typeof reference === "function") return [];
  const members = Object.getOwnPropertyDescriptors(owner);
  const own = Object.keys(members).filter((name) => members[name]?.get !== undefined);
  return [...own, ...gettersOf(owner).filter((name) => !Object.hasOwn(members, name))];
}

export function missingMethod(name = ""): TypeError {
  return new TypeError(`The RPC receiver does not implement the method "${name}".`);
}

/** Turns a new function into an `RpcTarget` that can be called, and that has a member of any name. */
export function openFunction(call: object, own: PropertyDescriptorMap, memberOf: (name: string) => unknown): object {
  for (const name of ["name", "length"]) Reflect.deleteProperty(call, name);
  return new Proxy(Object.defineProperties(Object.setPrototypeOf(call, OpenTarget.prototype) as object, own), {
    get: (_, name) =>
      typeof name === "symbol" || name in call ? (Reflect.get(call, name) as unknown) : memberOf(name),
  });
}
