/** Calls replicated objects by their names. */

import { env as workerEnvironment } from "cloudflare:workers";
import { real } from "../sandbox/deferred-calls.ts";
import { groupOf, plainGroupOf } from "./object-names.ts";
import type { Replicated } from "../replicated.ts";
import { type ReplicaConnections, type ReplicaOptions, stubOf } from "./stub.ts";

/** A replicated object, as its callers see it: with the methods of its class. */
export type Replica<Class> = ReplicaMethods<Class> & ReplicaConnections;

export type ReplicaMethods<Class> = {
  readonly [
    Name in Exclude<keyof Class, keyof Replicated> as Class[Name] extends (...args: never) => unknown ? Name : never
  ]: Class[Name] extends (...args: infer Args) => infer Result ? (...args: Args) => Promise<Awaited<Result>> : never;
};

export interface Replicas<Class> {
  /** The object of this name, which its first call creates. Any text is a name. */
  get(name: string, options?: ReplicaOptions): Replica<Class>;
}

/** @param namespace the binding of the class */
export function replicas<Class extends Replicated>(
  namespace: DurableObjectNamespace<Class>,
  env: object = workerEnvironment,
): Replicas<Class> {
  return {
    get: (name, options) => {
      if (typeof name !== "string") {
        throw new TypeError("The name of a replicated object is a string. For an id, pass String(id).");
      }
      // The types of this package's own binding know no class.
      const plain = real(namespace) as unknown as DurableObjectNamespace;
      return stubOf(plain, env, plainGroupOf(name) ?? groupOf(name), options) as Replica<Class>;
    },
  };
}
