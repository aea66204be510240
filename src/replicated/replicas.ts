/** Calls replicated objects by their names. */

import { env as workerEnvironment, waitUntil } from "cloudflare:workers";
import { groupTarget } from "../cluster/target.ts";
import { type CallResult, callIdBytes } from "./call-codec.ts";
import { type ConnectOptions, connectTo } from "./connect.ts";
import { groupEnvironment } from "./deployment.ts";
import { forward } from "./forward.ts";
import { read, write } from "./object-calls.ts";
import type { Replicated } from "./replicated.ts";

/** A replicated object, as its callers see it: with the methods of its class. */
export type Replica<Class> = ReplicaMethods<Class> & ReplicaConnections;

export interface ReplicaConnections {
  /**
   * Connects a client to the nearest copy of the object. The client opens the connection with `durable-raft/live`. Return the
   * response as it is: to other requests than those for a WebSocket, it is that module for pages without a bundler.
   */
  connect(request: Request, options: ConnectOptions): Promise<Response>;
  /** Lets a node of the object answer the request with `onRequest` of its class. */
  fetch(request: Request): Promise<Response>;
}

export type ReplicaMethods<Class> = {
  readonly [
    Name in Exclude<keyof Class, keyof Replicated> as Class[Name] extends (...args: never) => unknown ? Name : never
  ]: Class[Name] extends (...args: infer Args) => infer Result ? (...args: Args) => Promise<Result> : never;
};

export interface ReplicaOptions {
  /** How long a call may take. Default 10,000. */
  readonly timeoutMs?: number;
  /** `stale`: reads come from any node, and may be behind. Default `linearizable`. */
  readonly consistency?: "linearizable" | "stale";
}

export interface Replicas<Class> {
  /** The object of this name, which its first call creates: 1 to 64 letters, digits, `_`, `.` and `-`. */
  get(name: string, options?: ReplicaOptions): Replica<Class>;
}

const defaultTimeoutMs = 10_000;
const longestKeptMs = 7 * 86_400_000;
/** For how long the object keeps the result of a call after the caller has stopped to repeat it. Clocks differ. */
const keptLongerMs = 5 * 60_000;
/** Names of methods that are no reads, by the namespace of their class. */
const writes = new WeakMap<object, Set<string>>();

/** Calls of several requests travel together, so none may end before its answer. */
const keepAlive = (work: Promise<unknown>): void => waitUntil(work);

/** @param namespace the binding of the class */
export function replicas<Class extends Replicated>(
  namespace: DurableObjectNamespace<Class>,
  env: object = workerEnvironment,
): Replicas<Class> {
  // The types of this package's own binding know no class.
  const plain = namespace as unknown as DurableObjectNamespace;
  const known = writes.get(plain) ?? new Set();
  writes.set(plain, known);
  return {
    get: (name, { timeoutMs = defaultTimeoutMs, consistency = "linearizable" } = {}) => {
      const target = groupTarget(groupEnvironment(plain, env), name, timeoutMs, keepAlive);
      const call = async (method: string, args: readonly unknown[]): Promise<unknown> => {
        if (!known.has(method)) {
          const found = await read(target, { method, args }, consistency);
          if (found.kind !== "notARead") return valueOf(found);
          if (found.needsLog !== true) known.add(method);
        }
        const id = crypto.getRandomValues(new Uint8Array(callIdBytes));
        const keptMs = Math.ceil(Math.min(timeoutMs, longestKeptMs)) + keptLongerMs;
        return valueOf(await write(target, { method, args, id, keptMs }));
      };
      const connections: ReplicaConnections = {
        connect: (request, options) => connectTo(target, request, options),
        fetch: (request) => forward(target, request),
      };
      return new Proxy(connections as Replica<Class>, {
        get: (own, method) => {
          // An object with a method `then` would count as a promise.
          if (typeof method !== "string" || method === "then") return undefined;
          return Object.hasOwn(own, method)
            ? own[method as keyof ReplicaConnections]
            : (...args: unknown[]) => call(method, args);
        },
      });
    },
  };
}

function valueOf(result: CallResult): unknown {
  if (result.kind === "returned") return result.value;
  // The error is the one that the method has thrown, whatever that is.
  if (result.kind === "threw") throw result.error;
  throw new Error("The object runs another version of its class.");
}
