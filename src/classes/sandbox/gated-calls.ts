/**
 * Makes the calls of an instance that may wait for the outside.
 *
 * Suppose that such an instance writes a row, awaits `env.PAYMENTS.charge()`, and writes again. The call first waits at
 * the output gate, until a majority has the first write. Then it waits for a "slot", one of the few connections that
 * Raft can spare. Its result waits at the input gate, which lets the code continue in a new segment, in which the
 * second write is recorded.
 *
 * Arguments and results can contain streams, functions and stubs, through which more could pass later. So `gatedValue`
 * and `incoming` replace each of those with one that passes the gates too.
 */

import { isTarget, memberAt, missingMethod, openFunction } from "../base/references.ts";
import { isOfPlatform, isReference } from "../base/runtime.ts";
import { bindingProxies } from "../base/binding-proxies.ts";
import { asOfNow, isBinding, isStub, kindOf, real, replaceWithin } from "./binding-values.ts";
import { gatedEntry, gatedSink, gatedUpload, withGatedBody } from "./channels.ts";
import { arrive, droppedError, type Gates, presentGates, presentInstance, whenReleased } from "./gates.ts";
import { intercept } from "../../node/sandbox/global-patch.ts";
import { keepContext, outsideRuns } from "./late-code.ts";
import { noteReceived, unlessUserStub } from "./user-stubs.ts";

type Callback = (...args: unknown[]) => unknown;

/** Results of R2 and of Workflows whose methods are further calls. */
const handles = /^(?:R2MultipartUpload|(?:Workflow)?InstanceImpl)$/;
const bodyReaders = ["json", "text", "arrayBuffer", "bytes", "blob", "formData"];

interface CallOptions {
  /** Ends the wait for a slot. */
  readonly signal?: AbortSignal | undefined;
  /** Frees the slot before the result has come. */
  readonly responded?: Promise<void>;
  /**
   * Whether this calls a callback that the class's own caller has passed as an argument. Such a call takes no slot,
   * because it uses that caller's connection, and callbacks can wait for each other.
   */
  readonly isLent?: boolean;
}

/**
 * Makes a call when the output gate and a slot allow it. The promise settles outside of any segment, so the caller must
 * pass it through the input gate.
 */
function callOut(gates: Gates, make: () => unknown, { signal, responded, isLent }: CallOptions = {}): Promise<unknown> {
  const [instance, endWait] = [presentInstance(), gates.busy()];
  const { promise, resolve, reject } = Promise.withResolvers<unknown>();
  const giveUp = (): void => reject(signal?.reason);
  signal?.addEventListener("abort", giveUp);
  const start = async (): Promise<void> => {
    if (instance.hasEnded) throw droppedError();
    signal?.throwIfAborted();
    const ended = Promise.resolve(make()).then(resolve, reject);
    await Promise.race([ended, responded ?? ended]);
  };
  whenReleased(gates, (callQueue) => (isLent === true ? undefined : callQueue)?.call(start) ?? start()).catch(reject);
  return promise.finally(() => {
    signal?.removeEventListener("abort", giveUp);
    endWait();
  });
}

/**
 * Makes a `fetch` through both gates. If the instance is dropped before the response begins, the request is aborted,
 * because the next instance needs the slot.
 *
 * @param send makes the request, with a signal that aborts when the instance is dropped or `given` aborts
 */
export async function gatedFetch(
  gates: Gates,
  given: AbortSignal | undefined,
  send: (signal: AbortSignal) => unknown,
): Promise<unknown> {
  const [{ cleanups }, call] = [presentInstance(), new AbortController()];
  const signal = given === undefined ? call.signal : AbortSignal.any([given, call.signal]);
  const drop = (): void => call.abort(droppedError());
  const response = callOut(gates, () => send(signal), { signal });
  cleanups.add(drop);
  return incoming(
    await arrive(
      gates,
      response.finally(() => cleanups.delete(drop)),
    ),
  );
}

/** Returns a copy of a value that is about to leave. Each of its streams and references is replaced by one that passes the gates. */
export function gatedValue(gates: Gates, value: unknown, calledBack = (): void => undefined, isLent = false): unknown {
  return replaceWithin(asOfNow([value])[0], (part) => {
    // These lead to other Workers, and not to the instance.
    if (bindingProxies.has(part) || isOfPlatform(part, "ServiceStub")) return part;
    unlessUserStub(part);
    if (part instanceof ReadableStream) return gatedUpload(gates, part, isLent);
    if (part instanceof WritableStream && !part.locked) return gatedSink(part, gatedEntry(gates, calledBack));
    if (part instanceof Request || part instanceof Response) return withGatedBody(gates, part, isLent);
    return isReference(part) ? gatedReference(gates, part, calledBack, isLent) : part;
  });
}

/**
 * Returns what the receiver gets in place of a function or an `RpcTarget` of the class. Reading a member of it runs no
 * code of the class, and only extends a path of names. When the receiver calls or awaits that member, the path is
 * followed in a segment, so even a getter of the class runs in one.
 */
function gatedReference(gates: Gates, value: object, calledBack: () => void, isLent: boolean): object {
  const [enter, inContext] = [gatedEntry(gates, calledBack), keepContext()];
  const outgoing = (result: unknown): unknown => replaceWithin(gatedValue(gates, result, calledBack, isLent), real);
  const run = (work: () => unknown): Promise<unknown> => enter(async () => outgoing(await work()));
  const read = (path: readonly string[]): unknown => {
    const [member, owner] = memberAt(value, path);
    const isMethod =
      typeof member === "function" && !isTarget(member) && !bindingProxies.has(member) && isTarget(owner);
    return isMethod ? (member as Callback).bind(owner) : member;
  };
  const at = (path: readonly string[], own: object): object => {
    const call: Callback = (...args) => run(() => callMember(gates, value, path, incoming(args) as unknown[]));
    return openFunction(call, Object.getOwnPropertyDescriptors(own), (name) => {
      if (name !== "then") return at([...path, name], {});
      return path.length === 0 ? undefined : promiseMembers(() => run(() => read(path)))(name);
    });
  };
  const { dup, [Symbol.dispose]: dispose } = value as Partial<Record<PropertyKey, Callback>>;
  // The method of a replicated object's stub has a member of any name.
  const hasDup = typeof dup === "function" && (isTarget(value) || Object.hasOwn(value, "dup"));
  const release = async (): Promise<unknown> => {
    // The calls of a stub wait at the output gate, and its disposal must not overtake them.
    if (typeof value === "function" && isTarget(value)) await whenReleased(gates, () => undefined);
    return Reflect.apply(dispose as Callback, value, []);
  };
  return at([], {
    // The platform calls `dup()` while it sends the reference, and needs the result at once.
    dup: hasDup ? () => inContext(() => outgoing(Reflect.apply(dup, value, []))) : undefined,
    [Symbol.dispose]: dispose && (() => run(release)),
    ...(!("toJSON" in value) && { toJSON: undefined }),
  });
}

/**
 * Calls a function or an `RpcTarget` of the class, or one of its members. If that is a stub, such as Cap'n Web's, its
 * target may be elsewhere. So the call of a stub, and its arguments, pass the gates too.
 */
export function callMember(gates: Gates, reference: object, path: readonly string[], args: unknown[]): unknown {
  const [member, owner] = memberAt(reference, path);
  if (typeof member !== "function") throw missingMethod(path.at(-1));
  if (!isTarget(unlessUserStub(member))) return Reflect.apply(member, owner, args);
  const gated = gatedValue(gates, replaceWithin(args, real)) as unknown[];
  const call = async (): Promise<unknown> => await Reflect.apply(member, owner, gated);
  // The target of another library's stub can be code of the class, which needs its async context.
  const result = isOfPlatform(member, "RpcTarget")
    ? whenReleased(gates, () => undefined).then(call)
    : whenReleased(gates, call);
  return arrive(gates, result);
}

/** Returns a proxy for the result. Code can await it, or call its members at once as RPC allows. */
export function callBinding(
  gates: Gates,
  call: (args: unknown[]) => unknown,
  args: readonly unknown[],
  isLent = false,
): unknown {
  // A callback can make calls itself. If its own call kept a slot meanwhile, a few of them would wait for each other.
  const { promise: responded, resolve: calledBack } = Promise.withResolvers<void>();
  const gated = gatedValue(gates, args, calledBack, isLent) as unknown[];
  if (isLent) replaceWithin(gated, unlessWritable);
  let result = (): unknown => {
    throw new TypeError("The call that returns this value has not been made.");
  };
  const make = (): unknown => {
    try {
      const made = call(replaceWithin(gated, real) as unknown[]);
      result = () => made;
    } catch (error) {
      result = () => {
        throw error;
      };
    }
    return result();
  };
  return pendingResult(gates, callOut(gates, make, { signal: signalOf(gated), responded, isLent }), () => result());
}

/** The gate could not hold back what the stream tells its writer. */
function unlessWritable(part: object): object {
  if (!(part instanceof WritableStream)) return part;
  throw new TypeError("durable-raft can't pass a WritableStream to a callback. Pass a function that takes the chunks.");
}

/** That of a call with the arguments of `fetch`. */
export function signalOf([input, init]: readonly unknown[]): AbortSignal | undefined {
  const { signal } = (bindingProxies.has(init as object) ? {} : Object(init)) as { readonly signal?: unknown };
  if (signal instanceof AbortSignal) return signal;
  return input instanceof Request ? input.signal : undefined;
}

/** Only a result that code waits for takes a segment. */
function pendingResult(gates: Gates, settled: Promise<unknown>, valueOf: () => unknown): unknown {
  const promise = promiseMembers(() => arrive(gates, settled).then(incoming));
  const proxy = new Proxy(Object.create(Promise.prototype) as object, {
    get: (_, name) => {
      if (name === "constructor") return Promise;
      // From here on, an error reaches the code through the member.
      settled.catch(() => undefined);
      return promise(name) ?? remoteMember(valueOf, name);
    },
  });
  bindingProxies.set(proxy, valueOf);
  return proxy;
}

/** A member of something remote. Only its use shows whether it is a method, a property to await, or a path to further members. */
export function remoteMember(ownerOf: () => unknown, name: string | symbol, isLent = false): unknown {
  if (name === "toJSON" || (typeof name === "symbol" && name !== Symbol.dispose)) return undefined;
  const valueOf = (): unknown => Reflect.get(ownerOf() as object, name);
  const promise = promiseMembers(() => Promise.resolve(fromPresentCode(valueOf, [], isLent)));
  const proxy = new Proxy(() => undefined, {
    get: (_, inner) => promise(inner) ?? remoteMember(valueOf, inner, isLent),
    apply: (_, __, args: unknown[]) =>
      fromPresentCode((given) => Reflect.apply(valueOf() as Callback, ownerOf(), given), args, isLent),
  });
  bindingProxies.set(proxy, valueOf);
  return proxy;
}

/** A module can keep what a class has taken, and other code can then use it. */
export function fromPresentCode(call: (args: unknown[]) => unknown, args: unknown[], isLent = false): unknown {
  const gates = presentGates();
  return gates === undefined ? call(args) : callBinding(gates, call, args, isLent);
}

/** Returns `then`, `catch` and `finally` by name, for a promise that is created at its first use. */
function promiseMembers(create: () => Promise<unknown>): (name: string | symbol) => Callback | undefined {
  let promise: Promise<unknown> | undefined;
  return (name) =>
    name === "then" || name === "catch" || name === "finally"
      ? (...args) => Reflect.apply(Promise.prototype[name], (promise ??= create()), args) as unknown
      : undefined;
}

/** What a service returns can contain further ways out. */
function incoming(value: unknown): unknown {
  if (typeof value === "object" && value !== null && !isBinding(value)) disposeInOrder(value);
  return replaceWithin(value, (part) => {
    if (bindingProxies.has(part)) return part;
    if (isStub(part) || isOfPlatform(part, "RpcStub") || handles.test(kindOf(part))) return gatedHandle(part);
    // Reading a body is the most common wait after a call, and one whole segment costs less than many lazy ones.
    if ("bodyUsed" in part) for (const name of bodyReaders) intercept(part, name, endInSegment);
    return part;
  });
}

/** Disposing a result ends the stubs within it, whose calls may still wait at the output gate. */
function disposeInOrder(result: object): void {
  const dispose: unknown = Reflect.get(result, Symbol.dispose);
  if (typeof dispose !== "function") return;
  Reflect.set(result, Symbol.dispose, () => void fromPresentCode(() => dispose.call(result), []));
}

/**
 * Replaces `dup()` of a callback that a caller has lent. If the class kept the callback as a subscription, that caller
 * would not learn of a new leader, and would miss its writes without an error.
 */
function refuseDuplicate(): never {
  throw new TypeError(
    "durable-raft lends an argument only until its call ends, so dup() can't keep it. Keep the call open, or use a WebSocket.",
  );
}

/** @param isLent whether it is an argument of a call of the class */
export function gatedHandle(handle: object, isLent = false): object {
  noteReceived(handle);
  const proxy = new Proxy(typeof handle === "function" ? () => undefined : {}, {
    apply: (_, __, args: unknown[]) => fromPresentCode((given) => (handle as Callback)(...given), args, isLent),
    get: (_, name) => {
      const member: unknown = outsideRuns(() => Reflect.get(handle, name) as unknown);
      if (typeof member !== "function") return member;
      if (name === "dup" && isLent) return refuseDuplicate;
      // A callback must duplicate a stub before it returns.
      if (name === "dup") return () => gatedHandle(Reflect.apply(member, handle, []) as object);
      return remoteMember(() => handle, name, isLent);
    },
    ownKeys: () => Object.keys(handle),
    getOwnPropertyDescriptor: (_, name) => {
      const own = Reflect.getOwnPropertyDescriptor(handle, name);
      return own && { ...own, configurable: true };
    },
  });
  bindingProxies.set(proxy, () => handle);
  return proxy;
}

/** For a function that waits, but lets nothing out. */
export function endInSegment(wait: Callback, args: unknown[]): unknown {
  const gates = presentGates();
  return gates === undefined ? wait(...args) : arrive(gates, outsideRuns(() => wait(...args)) as Promise<unknown>);
}
