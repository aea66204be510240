/** The classes of the platform's RPC, which old runtimes and the stubs of tests lack. */

import * as runtime from "cloudflare:workers";

/** An `RpcTarget` that has a method of any name, although the operator `in` does not find it. */
export class OpenTarget extends (("RpcTarget" in runtime ? runtime.RpcTarget : Object) as new () => object) {}

/** Returns undefined if the runtime does not export this class. */
export function prototypeOf(name: "RpcStub" | "RpcPromise" | "RpcProperty"): object | undefined {
  return name in runtime ? (Reflect.get(runtime, name) as typeof Object).prototype : undefined;
}

/** Whether the value is an instance of one of these classes. A class of the same name, such as Cap'n Web's, does not count. */
export function isOfPlatform(value: unknown, ...names: string[]): boolean {
  return names.some((name) => name in runtime && value instanceof Reflect.get(runtime, name));
}

/** Whether the platform's RPC passes the value by reference. */
export function isReference(value: unknown): boolean {
  return typeof value === "function" || isOfPlatform(value, "RpcTarget");
}
