/** Calls replicated objects by their names. */

import { env as workerEnvironment, waitUntil } from "cloudflare:workers";
import { groupTarget, type Target } from "../cluster/target.ts";
import { adminOf, type ObjectAdmin } from "./admin.ts";
import { type CallResult, callIdBytes } from "./call-codec.ts";
import { type ConnectOptions, connectTo } from "./sockets/connect.ts";
import { afterCall, real } from "./deferred-calls.ts";
import { groupEnvironment } from "./deployment.ts";
import { forward } from "./forward.ts";
import { read, write } from "./object-calls.ts";
import { groupOf, plainGroupOf } from "./object-names.ts";
import type { Replicated } from "./replicated.ts";
import { unlessBroken } from "./start-failure.ts";

/** A replicated object, as its callers see it: with the methods of its class. */
export type Replica<Class> = ReplicaMethods<Class> & ReplicaConnections;

export interface ReplicaConnections {
  /** Operates the object as a whole. The name is one that the methods of a class are unlikely to have. */
  readonly $admin: ObjectAdmin;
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
  ]: Class[Name] extends (...args: infer Args) => infer Result ? (...args: Args) => Promise<Awaited<Result>> : never;
};

export interface ReplicaOptions {
  /** How long a call may take. Default 10,000. */
  readonly timeoutMs?: number;
  /** `stale`: reads come from any node, and may be behind. Default `linearizable`. */
  readonly consistency?: "linearizable" | "stale";
}

export interface Replicas<Class> {
  /** The object of this name, which its first call creates. Any text is a name. */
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
  return {
    get: (name, options) => {
      if (typeof name !== "string") {
        throw new TypeError("The name of a replicated object is a string. For an id, pass String(id).");
      }
      return replicaOf(real(namespace), env, plainGroupOf(name) ?? groupOf(name), options);
    },
  };
}

/** The object that is this group. */
export function replicaOf<Class extends Replicated>(
  namespace: DurableObjectNamespace<Class>,
  env: object,
  group: string | Promise<string>,
  { timeoutMs = defaultTimeoutMs, consistency = "linearizable" }: ReplicaOptions = {},
): Replica<Class> {
  // The types of this package's own binding know no class.
  const plain = namespace as unknown as DurableObjectNamespace;
  const known = writes.get(plain) ?? new Set();
  writes.set(plain, known);
  const targetOf = (name: string): Target => groupTarget(groupEnvironment(plain, env), name, timeoutMs, keepAlive);
  const found = typeof group === "string" ? targetOf(group) : group.then(targetOf);
  const using = <Result>(work: (target: Target) => Promise<Result>): Promise<Result> =>
    afterCall(() => (found instanceof Promise ? found.then(work) : work(found)));
  const call = async (target: Target, method: string, args: readonly unknown[]): Promise<CallResult> => {
    if (!known.has(method)) {
      const result = await read(target, { method, args }, consistency);
      if (result.kind !== "notARead") return result;
      if (result.needsLog !== true) known.add(method);
    }
    const id = crypto.getRandomValues(new Uint8Array(callIdBytes));
    const keptMs = Math.ceil(Math.min(timeoutMs, longestKeptMs)) + keptLongerMs;
    return await write(target, { method, args, id, keptMs });
  };
  const connections: ReplicaConnections = {
    get $admin() {
      return adminOf(using);
    },
    connect: (request, options) => using((target) => connectTo(target, request, options)),
    fetch: (request) => using((target) => forward(target, request)),
  };
  return new Proxy(connections as Replica<Class>, {
    get: (own, method) => {
      // An object with a method `then` would count as a promise.
      if (typeof method !== "string" || method === "then") return undefined;
      if (Object.hasOwn(own, method)) return own[method as keyof ReplicaConnections];
      return (...args: unknown[]) =>
        using(async (target) => valueOf(await unlessBroken(target, call(target, method, args))));
    },
  });
}

function valueOf(result: CallResult): unknown {
  if (result.kind === "returned") return result.value;
  // The error is the one that the method has thrown, whatever that is.
  if (result.kind === "threw") throw result.error;
  throw new Error("The object runs another version of its class.");
}
