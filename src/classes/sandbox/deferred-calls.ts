/**
 * Holds back what a method calls on the Worker's bindings until its call has taken effect.
 *
 * Suppose that a method inserts an order and calls `env.QUEUE.send(order)`. The method runs before its entry is
 * committed, so the message could announce an order that is then lost. So while a method runs, `Access` replaces each
 * binding with a proxy, which adds the call to a list. The leader makes those calls after the commit, or drops them
 * if the method fails. An undone `transactionSync` alone drops no call.
 *
 * An instance of a class from `replicate()` can wait for the result of such a call. It has gates in place of the list,
 * and its calls continue in `gated-calls.ts`.
 */

import type { CallQueue, DeferredCall, LimitCalls } from "../base/gates.ts";
import { bindingProxies } from "../base/binding-proxies.ts";
import { WaitsForOutside } from "../base/steps.ts";
import { asOfNow, isBinding, isNamespace, isStub, kindOf, real } from "./binding-values.ts";
import { callBinding, remoteMember } from "./gated-calls.ts";
import { arrive, type OutputGate, presentGates, whenReleased } from "./gates.ts";
import {
  checkLeftWork,
  hasOwnGetter,
  hideFromLateCode,
  isLateCode,
  presentRun,
  presentState,
  refuseLateCode,
} from "./late-code.ts";
import { endLostRun } from "../../node/sandbox/lost-run.ts";

export { type CallQueue, type DeferredCall, real };

/** The most memory that one method's waiting calls of other replicated objects may take together. */
const maxDeferredBytes = 32 * 1024 * 1024;
const deferredBytes = new WeakMap<readonly DeferredCall[], number>();

/** The first refusal of the method that owns each list. Its call fails with that, even if its code has caught it. */
const refusals = new WeakMap<readonly DeferredCall[], Error>();
/** What methods have received in place of the results of their calls. */
const heldCalls = new WeakSet<object>();

/** Methods of bindings that compute their results without reaching anything, and so run at once. */
const pure = new Set<string | symbol>(["idFromName", "idFromString", "newUniqueId", "getBookmark"]);
/** Methods of a namespace of Durable Objects that also run at once. They return stubs, which get proxies too. */
const addressing = new Set<string | symbol>(["get", "getByName", "jurisdiction"]);
/**
 * Methods of D1 and R2 whose results get proxies too. They run at once, so that a class can keep a prepared
 * statement, even from a call that has failed.
 */
const preparing = new Set<string | symbol>(["prepare", "bind", "withSession", "resumeMultipartUpload"]);
const preparers = /^(?:D1Database|D1DatabaseSession|D1PreparedStatement|R2Bucket)$/;
/** The list that receives the calls of the method that is running in this isolate. Null if none is running. */
let current: DeferredCall[] | null = null;
/** Whether a proxy is calling its binding. */
let isPassing = false;
/**
 * The prototypes of the Worker's bindings. They tell a binding, or a proxy around one, from an object that a class has
 * added to its `env`. Empty where the Worker's environment can't be imported.
 */
const bindingKinds = new Set<unknown>();
/**
 * The proxy of each binding or stub. It must stay the same, because libraries use bindings as keys, also across an
 * `await`.
 */
const knownProxies = new WeakMap<object, unknown>();
/** The stubs that `holdBackRpc` has changed. */
const fronted = new WeakSet<object>();

/**
 * Replaces the bindings among the properties of two objects with proxies, whose calls go to the list. Returns the function that
 * puts them back.
 */
export function deferCalls(list: DeferredCall[], env: object, holder: object): () => void {
  const restore = replaceBindings(env, holder);
  [current, isPassing] = [list, false];
  return () => {
    current = null;
    restore();
  };
}

/**
 * Replaces the bindings with proxies as `deferCalls` does, but sets no list. While no method runs, a proxy passes
 * its calls on at once.
 */
export function replaceBindings(env: object, holder: object): () => void {
  endLostRun();
  const undo = bindingsIn(env, holder).map(({ owner, name }) => {
    const value = bindingIn(owner, name);
    const replacement = proxyFor(value);
    Reflect.set(owner, name, replacement);
    return () => bindingIn(owner, name) === replacement && Reflect.set(owner, name, value);
  });
  return () => {
    for (const restore of undo) restore();
  };
}

/** Call it after a run that has failed, whose code may go on. That code then reaches neither these bindings nor `fetch`. */
export function shutOutLateCode(env: object, holder: object): void {
  watchLateCode(env, holder);
  hideFromLateCode(globalThis, "fetch", (value) => (presentState() === "valid" ? value : refuseLateCode));
}

/**
 * Lets late code find proxies in place of the bindings. Other code still finds the real bindings, so this can stay in
 * effect while other objects run.
 */
export function watchLateCode(env: object, holder: object): void {
  for (const { owner, name } of bindingsIn(env, holder)) {
    hideFromLateCode(owner, name, (value) => (isBinding(value) ? proxyFor(value) : value));
  }
}

/**
 * Calls `work` at once if no method is running, and otherwise when the method's call has taken effect. Throws if that
 * method has deferred too many calls.
 *
 * @param bytes the memory that the waiting call takes, if it leaves the node
 */
export function afterCall<Result>(work: (limit?: LimitCalls) => Promise<Result>, bytes = 0): Promise<Result> {
  const [list, gates] = [presentList(), presentGates()];
  const make = (callQueue?: CallQueue): Promise<Result> =>
    callQueue === undefined || bytes === 0 ? work() : callQueue.run(bytes, work);
  if (gates !== undefined) {
    const end = gates.busy();
    return arrive(gates, whenReleased(gates, make)).finally(end);
  }
  if (list === null) return work();
  const total = (deferredBytes.get(list) ?? 0) + bytes;
  if (total > maxDeferredBytes) {
    refuse(
      new RangeError(
        "One method can call replicated objects about 4,000 times, with 32 MiB in total. Use this.after().",
      ),
    );
  }
  deferredBytes.set(list, total);
  return whenReleased({ hold: (call) => void list.push({ ...call, bytes }) }, make);
}

/**
 * Returns the gate that holds back the output of the running code, or undefined if that output may leave at once.
 * Throws if the code belongs to a call that has failed.
 */
export function presentOutput(): OutputGate | undefined {
  if (!isHolding()) return undefined;
  const list = presentList();
  return presentGates() ?? (list === null ? undefined : { hold: (call) => void list.push(call) });
}

/** Empties the list of a run that has failed. Code that waited for these calls forever would keep its locks, such as Kysely's. */
export function dropCalls(list: DeferredCall[]): void {
  for (const call of list.splice(0)) call.refuse(new Error("The method has failed, so this call was not made."));
}

/**
 * Returns the list for the calls of the present code, or null if they may leave at once. Throws an error for late code
 * of a failed call. While another method runs, such code gets that method's list, unless its call was abandoned: a
 * library can have begun its loop in the failed call, and serve later ones from it.
 */
function presentList(): DeferredCall[] | null {
  endLostRun();
  if (current === null) checkLeftWork();
  const state = presentState();
  if (state === "abandoned" || (state === "failed" && current === null)) refuseLateCode();
  return current ?? (presentRun()?.deferred as DeferredCall[] | undefined) ?? null;
}

function bindingsIn(env: object, holder: object): readonly { owner: object; name: string }[] {
  const found: { owner: object; name: string }[] = [];
  const bindings = new Set<unknown>();
  for (const [name, value] of Object.entries(env)) {
    if (!isBinding(value) || !isOfWorker(value)) continue;
    bindings.add(value);
    found.push({ owner: env, name });
  }
  for (const name of Object.keys(holder)) {
    const value: unknown = hasOwnGetter(holder, name) ? undefined : Reflect.get(holder, name);
    if (bindings.has(value) || isStub(value)) found.push({ owner: holder, name });
  }
  return found;
}

/** A proxy around the environment, such as Sentry's, wraps each binding that it returns. */
function bindingIn(owner: object, name: string): unknown {
  const property = Object.getOwnPropertyDescriptor(owner, name);
  return property?.get === undefined ? property?.value : property.get.call(owner);
}

/** Call it with the environment of the Worker. A class can add objects of its own to a copy, and those may use its storage. */
export function knowWorkerEnv(env: object): void {
  for (const value of Object.values<unknown>({ ...env })) {
    if (!isBinding(value)) continue;
    bindingKinds.add(Object.getPrototypeOf(value));
    holdBackMethods(value as object);
  }
}

/**
 * A module can have stored the real binding before any call, and would then bypass its proxy. So we also replace the
 * binding's own methods. During a call, they go to the proxy.
 */
function holdBackMethods(binding: object): void {
  const gated = proxyFor(binding) as Record<string, (...args: unknown[]) => unknown>;
  for (const [name, member] of Object.entries(Object.getOwnPropertyDescriptors(Object.getPrototypeOf(binding) ?? {}))) {
    const method: unknown = member.value;
    if (name === "constructor" || typeof method !== "function") continue;
    const value = (...args: unknown[]): unknown =>
      isHolding() ? gated[name]?.(...args) : Reflect.apply(method, binding, args);
    Reflect.defineProperty(binding, name, { value, configurable: true, writable: true });
  }
}

/**
 * The same for the RPC methods of a service binding, whose names are unknown. The runtime invents such a method only if the
 * prototypes have no member of that name, and a proxy among them counts as having all (workerd, 2026-12).
 */
export function holdBackRpc(binding: object): void {
  if (!isStub(binding) || fronted.has(binding)) return;
  fronted.add(binding);
  const prototype = Object.getPrototypeOf(binding) as object;
  const get = (_: object, name: string | symbol): unknown => {
    if (!(name in prototype) && isHolding()) return Reflect.get(proxyFor(binding) as object, name);
    Reflect.setPrototypeOf(binding, prototype);
    try {
      return Reflect.get(binding, name);
    } finally {
      Reflect.setPrototypeOf(binding, front);
    }
  };
  const front = new Proxy(prototype, { get });
  Reflect.setPrototypeOf(binding, front);
}

/** Gives methods proxies for `ctx.exports`, which the `exports` of `cloudflare:workers` reads too. */
export function holdBackExports(exports: object | undefined): void {
  for (const [name, member] of Object.entries(Object.getOwnPropertyDescriptors(exports ?? {}))) {
    const value: unknown = member.value;
    if (Object(value) !== value) continue;
    const get = (): unknown => (isHolding() || presentRun()?.timers !== undefined ? proxyFor(value) : value);
    Reflect.defineProperty(exports as object, name, { get, configurable: true });
  }
}

function isHolding(): boolean {
  endLostRun();
  if (current === null) checkLeftWork();
  return !isPassing && (current !== null || isLateCode());
}

/** Calls the binding itself. */
function pass(work: () => unknown): unknown {
  const before = isPassing;
  isPassing = true;
  try {
    return work();
  } finally {
    isPassing = before;
  }
}

function isOfWorker(value: unknown): boolean {
  return bindingKinds.size === 0 || bindingKinds.has(Object.getPrototypeOf(value)) || isStub(value);
}

export function refusalIn(list: readonly DeferredCall[]): Error | undefined {
  return refusals.get(list);
}

export function isHeldCall(value: object): boolean {
  return heldCalls.has(value);
}

function refuse(error: Error): never {
  const list = presentList();
  if (list !== null && !refusals.has(list)) refusals.set(list, error);
  throw error;
}

function refuseValue(): never {
  refuse(
    new TypeError("A call of a binding is held back, so a replicated method can't read its result. Use this.after()."),
  );
}

/**
 * Code that waits for a held call would resume after its own call has ended, and its writes would be lost. Nothing shows
 * whether it writes, so only a handler of errors may wait.
 */
function refuseWaiting(method: string | symbol, [callback]: readonly unknown[]): void {
  if ((method !== "then" && method !== "finally") || typeof callback !== "function") return;
  refuse(
    new WaitsForOutside(
      "A replicated method can only await its own storage, because its other calls leave after the commit. " +
        "Make the call without await or then(). To use its result, call other services with this.after().",
    ),
  );
}

/** Returns the same promise. If the present method holds its call back, that method can no longer wait for it. */
export function heldResult<Result>(promise: Promise<Result>): Promise<Result> {
  const list = presentGates() === undefined && presentState() === "valid" ? presentList() : null;
  if (list === null) return promise;
  const then = (...args: Parameters<typeof promise.then>): unknown => {
    if (presentState() === "valid" && presentList() === list) refuseWaiting("then", args);
    return heldResult(Promise.prototype.then.apply(promise, args));
  };
  heldCalls.add(promise);
  // oxlint-disable-next-line unicorn/no-thenable -- `await` calls the `then` of a promise only if it has another constructor.
  return Object.defineProperties(promise, { then: { value: then }, constructor: { value: undefined } });
}

function proxyFor(value: unknown): unknown {
  if (Object(value) !== value || bindingProxies.has(value as object)) return value;
  return knownProxies.getOrInsertComputed(value as object, () => createProxy(() => value, value));
}

/** @param known the value, if it exists already */
function createProxy(valueOf: () => unknown, known?: unknown): unknown {
  const proxy = new Proxy(typeof known === "function" ? () => undefined : {}, {
    // An export takes options, and returns a stub.
    apply: (_, __, args) => {
      const made: unknown = Reflect.apply(known as () => unknown, undefined, args);
      return proxyFor(made);
    },
    // Routers find the namespaces of an environment in this way.
    has: (target, name) => name in (presentGates() === undefined ? target : Object(known ?? target)),
    get: (_, name) => {
      const member = (): unknown => pass(() => Reflect.get(valueOf() as object, name));
      if (known === undefined ? typeof name === "symbol" : typeof member() !== "function") {
        return known === undefined ? undefined : member();
      }
      if (presentGates() !== undefined && known !== undefined) {
        if (name in Object.prototype) return member();
        if (isStub(known) && name !== "fetch" && name !== "connect") return remoteMember(valueOf, name);
      }
      const call = (args: readonly unknown[]): unknown => {
        const given = args.map((arg) => (Array.isArray(arg) ? arg.map(real) : real(arg)));
        return pass(() => Reflect.apply(member() as () => unknown, valueOf(), given));
      };
      const method = (...args: readonly unknown[]): unknown => {
        const [list, gates] = [presentList(), presentGates()];
        const isGated = list !== null || gates !== undefined;
        if (
          (isGated && addressing.has(name) && isNamespace(known)) ||
          (preparing.has(name) && isBinding(known) && preparers.test(kindOf(known as object)))
        ) {
          const made = call(args);
          return proxyFor(made);
        }
        // `connect` returns its socket at once, and what is written to that is gated.
        const isAtOnce = (known !== undefined && pure.has(name)) || (gates !== undefined && name === "connect");
        if (gates !== undefined && !isAtOnce) return callBinding(gates, call, args);
        if (list === null || isAtOnce) {
          const made = call(args);
          // A class can keep a stub, and call it in a method.
          return isStub(made) ? proxyFor(made) : made;
        }
        refuseWaiting(name, args);
        let result: unknown;
        const gated = asOfNow(args);
        list.push({ make: () => void (result = call(gated)), refuse: (error) => rejectFor(name, args, error) });
        const held = createProxy(() => result);
        heldCalls.add(held as object);
        return held;
      };
      // It may be no method, and its source would then be stored as its value.
      return Object.assign(method, { toString: refuseValue, toJSON: refuseValue });
    },
  });
  bindingProxies.set(proxy, valueOf);
  return proxy;
}

/** Runs the callbacks that were passed to a proxy for a promise, as if that had been rejected. */
function rejectFor(method: string | symbol, callbacks: readonly unknown[], error: Error): void {
  if (method !== "then" && method !== "catch" && method !== "finally") return;
  const rejected = Promise.reject(error);
  (Reflect.apply(rejected[method], rejected, callbacks) as Promise<unknown>).catch(() => undefined);
}
