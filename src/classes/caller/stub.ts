/**
 * Builds the stub through which callers reach the group of one replicated object.
 *
 * Any unknown property of the stub is a method of the user's class: the stub encodes the arguments, and sends a query
 * for a read, or otherwise a command with an id that makes retries safe. Around that it imitates the platform's stub,
 * such as in the order of calls and in `fetch`.
 *
 * The caller can itself be a replicated method. Its calls are then "left": they wait until that method has committed,
 * and share the six connections of its node. A call of a class from `replicate()` can wait for the outside. Its command
 * then covers only its first segment, and the stub collects the result later.
 */

import { OpenTarget } from "../base/runtime.ts";
import { keepAliveOf, waitUntil } from "../../support/platform/worker-runtime.ts";
import type { UsingTarget } from "../../group/admin.ts";
import { refuseObjectCall } from "../../group/base/maintenance.ts";
import { checkedKey, repeatWithKey } from "../../group/client/call-keys.ts";
import { callerOf } from "../../group/routing/transport/caller.ts";
import { advising, ApiError } from "../../group/base/errors.ts";
import { countdown, type Target } from "../../group/base/target.ts";
import type { Env } from "../../support/settings/env.ts";
import { isolate, type Share, smallBytes } from "../../support/memory/memory.ts";
import { adminOf, type ObjectAdmin } from "./admin.ts";
import {
  type Call,
  type CallResult,
  isLibraryMethod,
  noSuchMethod,
  type Sent,
  needsDeploy,
} from "../codec/call-codec.ts";
import { type ConnectOptions, connectTo } from "../sockets/connect.ts";
import { reportRefusal } from "../sandbox/deterministic-globals.ts";
import { afterCall, heldResult, presentOutput } from "../sandbox/deferred-calls.ts";
import { classTarget } from "../calls/deployment.ts";
import { joinFanOut } from "../calls/fan-out.ts";
import { withFoundObject } from "../calls/id-index.ts";
import { chooseNode, forward } from "./forward.ts";
import { requireData, type Route, unlessAbsent } from "./moving.ts";
import { groupOf } from "../calls/object-names.ts";
import { takesNoKey, writeWithKey } from "./keyed-call.ts";
import { checkOptions, type ReplicaOptions } from "./options.ts";
import { MethodCall } from "./method-call.ts";
import { onlyCallable, pipelined } from "./pipelining.ts";
import { hold, lend } from "./references.ts";
import { memberMethod } from "../codec/attachments.ts";
import { presentGates, presentInstance } from "../sandbox/gates.ts";
import { markFailure } from "./results.ts";
import { ensureName, read, withName, withNewId, write } from "../calls/object-calls.ts";
import { clientOf, groupEnvironment } from "../../group/client/binding-clients.ts";
import { unlessBroken } from "./start-failure.ts";
import { type PlainCall, Turn, Turns } from "./turns.ts";
import { WrappedFetch } from "./wrapped-fetch.ts";
import { fetchMethod } from "../codec/http.ts";
import { claimIn, lostReference } from "../codec/claim.ts";
import { finalResult } from "../calls/collect.ts";
import { offerName } from "../transfer/catalog-entry.ts";

export interface ReplicaConnections {
  /** Operates the object as a whole. The name is one that the methods of a class are unlikely to have. */
  readonly $admin: ObjectAdmin;
  /**
   * Connects a client to the nearest copy of the object. The client opens the connection with the module
   * `durable-raft/live`. Return the response as it is. If the request is not for a WebSocket, the response is the code
   * of that module, for pages without a bundler.
   */
  connect(request: Request, options: ConnectOptions): Promise<Response>;
  /** Lets a node of the object answer the request with `onRequest`, or with `fetch` of a wrapped class. It takes the arguments of `fetch`. */
  fetch(input: RequestInfo | URL, init?: RequestInit): Promise<Response>;
}

interface StubTraits {
  /** Whether the caller is a node, which needs most of its six connections for Raft. */
  readonly hasFewCalls?: boolean;
  /**
   * The name of the object. If it is also a valid name for a group, the object's group has the same name. Otherwise the
   * group is named by a hash of it.
   */
  readonly name?: string;
  /** If an id is given, the stub has the properties `id` and `name`, as the platform's stub does. */
  readonly id?: DurableObjectId | undefined;
  /**
   * Whether the stub was given the text of an id in place of a group's name. Each call then has to look up the object
   * by that id.
   */
  readonly needsLookup?: boolean;
  /**
   * While a class moves from plain objects to replicated ones, chooses which of the two objects gets each call.
   * `$admin` uses it only for exports and restores.
   */
  readonly route?: Route | undefined;
}

interface Attempt {
  /** Whether a replicated method has made the call, so that it leaves after that method's commit. */
  readonly isLeft: boolean;
  readonly mustHaveMoved: boolean;
  /** Lets the next call of the stub start. Until then `waitUntil` keeps the Worker's request alive for this one. */
  readonly letNextGo: () => void;
  readonly turn: Turn;
}

type Members = [fields: PropertyDescriptorMap, memberOf: (name: string) => unknown];

/** What all stubs of one namespace share. */
interface Binding {
  /** The Worker's `env`, from which `environment` was made. An isolate receives the same object with each request. */
  readonly env: object;
  readonly environment: Env;
  /** The methods that are known not to be reads, so that their calls go straight to the log. */
  readonly writes: Set<string>;
}

const defaultTimeoutMs = 10_000;
/**
 * The default timeout if the caller is a node. It is longer, because a node can spare only one or two connections for
 * the search for a leader. It equals that of one try of an effect.
 */
const nodeTimeoutMs = 30_000;
/**
 * Limits of `Binding.writes`. A Worker may take the names of methods from its requests, so they can be many and long.
 */
const maxKnownWrites = 1024;
const maxKnownLength = 256;
/**
 * A call's share of the isolate's memory expires after this time, because the platform can end a request without
 * running its `finally`.
 */
const maxReservedMs = 60_000;
/** The memory that an open call takes beside its arguments. */
const callBytes = 8 * 1024;
const bindings = new WeakMap<object, Binding>();

/** A plain stub has an `id` and a `name`. Ported code would store the source of a function in their place. */
const noText = {
  toString(): never {
    throw new TypeError("A stub of replicas() has no id or name. Use the name that you have passed to get().");
  },
};

/** The member of a stub that sends one of the library's own commands. Neither RPC nor a name from a request reaches a symbol. */
const sendCommand = Symbol("sendCommand");

export function callLibrary(stub: object, method: string, args: readonly unknown[] = []): Promise<unknown> {
  return (Reflect.get(stub, sendCommand) as (...call: unknown[]) => Promise<unknown>)(method, args);
}

export function stubOf(
  namespace: DurableObjectNamespace,
  env: object,
  group: string | Promise<string>,
  options: ReplicaOptions = {},
  { hasFewCalls = false, name: objectName = "", id: objectId, needsLookup = false, route }: StubTraits = {},
): ReplicaConnections {
  checkOptions(options, objectId !== undefined);
  const { timeoutMs: givenMs, consistency = "linearizable", ctx, watchesSockets = true } = options;
  const key = checkedKey(options.key);
  const timeoutMs = givenMs ?? (hasFewCalls ? nodeTimeoutMs : defaultTimeoutMs);
  const { environment, writes: known } = bindingOf(namespace, env);
  const keepAlive = keepAliveOf(ctx);
  const targetOf = (name: string): Target => ({ ...classTarget(environment, name, timeoutMs, keepAlive), hasFewCalls });
  const found = typeof group === "string" ? targetOf(group) : group.then(targetOf);
  const turns = new Turns();
  // Each call of any other stub may go to another object or node, or its caller has no connections to spare.
  const mayShare = key === null && route === undefined && !needsLookup && !hasFewCalls && consistency !== "stale";
  // A stub starts a call when the first segment of the previous one has ended. If it waited for the whole
  // call, a long poll would block the call that ends that poll.
  const inOrder = <Result>(
    isAdmin: boolean,
    turn: Turn,
    work: (letNextGo: () => void) => Promise<Result>,
  ): Promise<Result> =>
    // An operation can take minutes, and an operator needs the status most when a call hangs.
    isAdmin && objectId === undefined ? work(() => undefined) : turns.inOrder(turn, work);
  const reach = <Result>(
    target: Target,
    name: string | undefined,
    work: (found: Target) => Promise<Result>,
  ): Promise<Result> => {
    if (name === undefined && needsLookup) return withFoundObject(target, work);
    if (name !== undefined && name !== objectName) return withOtherName(target, name, work);
    return typeof group === "string" ? work(target) : withName(target, objectName, () => work(target));
  };
  const using = <Result>(
    work: (target: Target, attempt: Attempt) => Promise<Result>,
    argumentBytes = 0,
    onPlain?: ((plain: object) => Promise<Result>) | "refuse",
    isAdmin = false,
    plainCall?: PlainCall,
  ): Promise<Result> => {
    const fanOut = joinFanOut(namespace, group);
    return afterCall(async (limit) => {
      const calledMs = Date.now();
      const share = limit === undefined ? shareOf(argumentBytes, timeoutMs) : null;
      const { promise: sending, resolve: onSent } = Promise.withResolvers<void>();
      try {
        // A plain stub sends at once. This one takes several steps, which a Worker that does not await the call would cut off.
        if (limit === undefined && !isAdmin) waitUntil(sending);
        const target = await found;
        if (!isAdmin) refuseObjectCall(environment);
        const chosen =
          limit === undefined
            ? fanOut.guard(target)
            : {
                ...target,
                env: { ...environment, RAFT_NODE: limit(namespace) },
                hasFewCalls: true,
                timeoutMs: givenMs ?? nodeTimeoutMs,
              };
        const time = { calledMs, timeoutMs: chosen.timeoutMs, isDefault: givenMs === undefined };
        const turn = new Turn(turns, time, mayShare && limit === undefined ? plainCall : undefined);
        return await inOrder(isAdmin, turn, (release) => {
          const letNextGo = (): void => {
            release();
            onSent();
          };
          const send = (mustHaveMoved: boolean, name?: string): Promise<Result> =>
            reach(chosen, name, (to) => work(to, { isLeft: limit !== undefined, mustHaveMoved, letNextGo, turn }));
          if (route === undefined || onPlain === undefined) return send(false);
          const toPlain = (plain: object): Promise<Result> => {
            // The replicated object may still have the data, as before a move back. Otherwise it refuses again.
            if (onPlain === "refuse") return send(true);
            if (key !== null) return Promise.reject(takesNoKey("An object that its plain class serves"));
            letNextGo();
            return onPlain(plain);
          };
          return route({ target: chosen, send, toPlain });
        }).catch(advising(key === null ? "Read the state before you call again." : repeatWithKey));
      } catch (error) {
        return markFailure(error);
      } finally {
        onSent();
        share?.release();
      }
    }, callBytes + argumentBytes);
  };
  const call = async (target: Target, sent: Sent<Call>): Promise<CallResult> => {
    const [{ method }, left] = [sent, countdown(target)];
    if (!known.has(method) && (consistency === "stale" || (await clientOf(target).mayBeRead(target, method)))) {
      const result = await read(left(), sent, consistency);
      if (result.kind !== "notARead") return result;
      if (result.needsLog !== true && known.size < maxKnownWrites && method.length <= maxKnownLength) known.add(method);
    }
    const command = withNewId(target, sent);
    const result = await (key === null ? write(left(), command) : writeWithKey(left(), command, key));
    if (typeof group !== "string" && target.group === (await group)) offerName(target, objectName);
    return result;
  };
  const callWithOthers = async (target: Target, sent: Sent<Call>, turn: Turn): Promise<CallResult> => {
    const left = countdown(target);
    const result = await turn.send(left);
    if (result === undefined) return await call(left(), sent);
    if (typeof group !== "string" && !(await clientOf(target).mayBeRead(target, sent.method))) {
      offerName(target, objectName);
    }
    return result;
  };
  // A socket or a request can't be repeated once the class has missed its name, as a call is.
  const named = async (target: Target): Promise<void> => {
    if (typeof group === "string" || target.group !== (await group)) return;
    await ensureName(target, objectName).catch((error: unknown) => {
      if (needsDeploy(error)) throw error;
    });
  };
  const connections: Omit<ReplicaConnections, "$admin"> = {
    connect: (request, connectOptions) => {
      if (key !== null) return using(() => Promise.reject(takesNoKey("connect()")));
      const connect = async (whole: Target, { mustHaveMoved, turn }: Attempt): Promise<Response> => {
        const target = turn.limit(whole);
        if (mustHaveMoved) await chooseNode(target, true);
        await named(target);
        return await connectTo(target, requestForConnect(request), connectOptions);
      };
      // The client tries again by itself.
      return pipelined(
        using(connect, 0, () => Promise.resolve(new Response("The object is in its plain class.", { status: 503 }))),
      );
    },
    fetch: (input, init) => {
      let sent: WrappedFetch;
      try {
        if (key !== null) throw takesNoKey("fetch()");
        sent = new WrappedFetch(input, init, watchesSockets);
      } catch (error) {
        return using(() => Promise.reject(error as Error));
      }
      const send = async (target: Target, { isLeft, mustHaveMoved, letNextGo, turn }: Attempt): Promise<Response> => {
        const asCall = async (args: Uint8Array): Promise<CallResult> =>
          await restOf(
            target,
            await call(turn.limit(target), { method: fetchMethod, args, mustHaveMoved }),
            letNextGo,
            sent.signal,
          );
        return (
          (await forward(turn.limit(target), sent.request, {
            isLeft,
            mustHaveMoved,
            prepare: () => named(target),
            onSent: letNextGo,
          })) ?? (await sent.send(target, asCall))
        );
      };
      const response = using(
        (target, attempt) => sent.unlessAborted(target, () => send(target, attempt)),
        0,
        (plain) => (plain as Fetcher).fetch(sent.unread),
      );
      return heldResult(response);
    },
  };
  // A returned reference stays with the group that has returned it, even if the object moves away.
  const invokerOf = (target: Target, mustHaveMoved: boolean): ((...args: unknown[]) => Promise<unknown>) => {
    const stay: Route = (sent) => unlessAbsent(sent.send(mustHaveMoved), () => Promise.reject(lostReference()));
    const traits = { hasFewCalls, id: objectId, route: stay };
    const stub = stubOf(namespace, env, target.group, options, traits);
    return (...args) => callLibrary(stub, memberMethod, args);
  };
  const invoke = (name: string, given: readonly unknown[]): Promise<unknown> => {
    let sent: MethodCall;
    try {
      sent = new MethodCall(name, given);
    } catch (error) {
      // A method that can't wait would learn of the error only after its commit.
      if (presentGates() === undefined && presentOutput() !== undefined) reportRefusal(error as Error);
      return using(() => Promise.reject(error as Error));
    }
    const cleanups = presentGates() && presentInstance().cleanups;
    const work = (target: Target, { mustHaveMoved, letNextGo, turn }: Attempt): Promise<unknown> => {
      const asCall = async (method: string, args: Uint8Array): Promise<CallResult> => {
        const send = (to: Target): Promise<CallResult> =>
          (turn.isShared ? callWithOthers : call)(turn.limit(to), { method, args, mustHaveMoved }, turn);
        // A node has no calls to spare for probes.
        const first = await (callerOf(target).isNode ? send(target) : unlessBroken(target, send));
        if (sent.lent.length > 0) return await lend({ namespace, target }, first, sent.lent, letNextGo);
        return await restOf(target, first, letNextGo);
      };
      return sent.send(target, asCall, objectId, (references) => {
        const build = (...parts: Members): object => new ReplicaStub({}, ...parts);
        return hold({ namespace, target, invoke: invokerOf(target, mustHaveMoved), build, cleanups }, references);
      });
    };
    const plainCall = sent.isBare && !isLibraryMethod(name) ? { method: name, args: sent.args } : undefined;
    return using(work, sent.args.length, (plain) => sent.sendToPlain(plain), false, plainCall);
  };
  const usingGroup: UsingTarget = (work) => using(work, 0, undefined, true);
  const usingData: UsingTarget = (work) => {
    const checked = (target: Target, { mustHaveMoved }: Attempt): ReturnType<typeof work> =>
      mustHaveMoved ? requireData(target).then(() => work(target)) : work(target);
    return using(checked, 0, "refuse", true);
  };
  const fields: PropertyDescriptorMap = {
    $admin: { get: () => adminOf(usingGroup, usingData, objectName, route !== undefined), configurable: true },
    [sendCommand]: { value: invoke },
    ...(objectId !== undefined && Object.getOwnPropertyDescriptors({ id: objectId, name: objectId.name })),
  };
  const memberOf = (name: string): unknown => {
    // An object with a method `then` would count as a promise.
    if (name === "then") return undefined;
    if (name === "fetch" || name === "connect") return connections[name];
    const method = (...given: unknown[]): unknown => {
      if (name === "dup" && given.length === 0) return duplicate();
      const result = isLibraryMethod(name) ? using(() => Promise.reject(noSuchMethod(name))) : invoke(name, given);
      return pipelined(heldResult(result));
    };
    return onlyCallable(name === "id" || name === "name" ? Object.assign(method, noText) : method, name);
  };
  // The platform calls `dup()` on an argument of RPC, and needs a stub back. Code that awaits the result means a method of the class.
  const duplicate = (): object => {
    let result: Promise<unknown> | undefined;
    return new ReplicaStub(connections, fields, (name) =>
      name === "then" || name === "catch" || name === "finally"
        ? (...args: unknown[]) =>
            Reflect.apply(Promise.prototype[name], (result ??= invoke("dup", [])), args) as unknown
        : memberOf(name),
    );
  };
  return new ReplicaStub(connections, fields, memberOf) as ReplicaConnections;
}

/**
 * The platform's RPC passes an `RpcTarget` by reference, and reaches only the members of its prototypes. The stub itself is not a proxy,
 * because the platform could then not pipeline a call such as `service.find().add()` (2026-12).
 */
class ReplicaStub extends OpenTarget {
  /**
   * @param known has the methods that the operator `in` finds
   * @param fields become own properties, so that another Worker that receives the stub can't reach them
   */
  constructor(known: object, fields: PropertyDescriptorMap, memberOf: (name: string) => unknown) {
    super();
    const get = (_: object, name: string | symbol): unknown => {
      if (name === "constructor") return ReplicaStub;
      if (name === Symbol.toPrimitive) return () => "[object DurableObject]";
      return typeof name === "string" ? memberOf(name) : undefined;
    };
    Object.defineProperties(this, fields);
    Object.setPrototypeOf(this, new Proxy(known, { get, getPrototypeOf: () => ReplicaStub.prototype }));
  }
}

async function withOtherName<Result>(
  target: Target,
  name: string,
  work: (found: Target) => Promise<Result>,
): Promise<Result> {
  const found = { ...target, group: await groupOf(name) };
  return await withName(found, name, () => work(found));
}

/** The caller may have meant a method of the class. */
function requestForConnect(request: Request): Request {
  if ("headers" in Object(request)) return request;
  throw new TypeError(
    "connect() belongs to the stub, and takes a Request. Give a method of the class another name. durable-raft passes no TCP sockets, so use a WebSocket.",
  );
}

function bindingOf(namespace: DurableObjectNamespace, env: object): Binding {
  const known = bindings.get(namespace);
  if (known?.env === env) return known;
  const binding = { env, environment: groupEnvironment(namespace, env), writes: known?.writes ?? new Set<string>() };
  bindings.set(namespace, binding);
  return binding;
}

/**
 * Reserves memory for the arguments, which a call keeps for its retries. Throws at once if they do not fit: they are in
 * memory already, so waiting would not help.
 */
function shareOf(size: number, timeoutMs: number): Share {
  const bytes = callBytes + size;
  const share = isolate.memory().share(size <= smallBytes ? "shortCalls" : "calls");
  if (!share.fits(bytes)) {
    markFailure(
      new ApiError("overloaded", "Other calls of replicated objects fill the memory of this Worker. Call again later."),
    );
  }
  share.hold(bytes, Math.min(timeoutMs, maxReservedMs));
  return share;
}

async function restOf(
  target: Target,
  first: CallResult,
  letNextGo: () => void,
  signal?: AbortSignal,
): Promise<CallResult> {
  if (claimIn(first) === undefined) return first;
  letNextGo();
  return await finalResult(target, first, signal);
}
