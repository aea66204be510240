/**
 * Calls replicated objects by their names.
 *
 * A replicated object consists of several Durable Objects, so the binding itself would reach only a single node. The
 * namespace from `replicas(binding)` has the interface of the platform's, but its stubs (`stub.ts`) send each call to
 * the object's Raft group. Most of the types here let it take the place of the binding in existing code.
 */

import { workerEnv } from "../../support/platform/worker-runtime.ts";
import { afterCall, real } from "../sandbox/deferred-calls.ts";
import { defaultTimeoutMs } from "../../group/base/target.ts";
import { classTarget } from "../calls/deployment.ts";
import { groupEnvironment } from "../../group/client/binding-clients.ts";
import { requireName } from "../calls/id-index.ts";
import { groupOf, plainGroupOf } from "../calls/object-names.ts";
import type { Replicated } from "../replicated.ts";
import { giveName, idWithText, isUnique, requireId, uniqueName } from "../calls/ids.ts";
import { inJurisdiction } from "../../support/settings/env.ts";
import { wholeNamespace, ifOwnJurisdiction } from "../../group/client/jurisdiction.ts";
import { indexedId } from "./indexed-ids.ts";
import {
  foreignRoute,
  guardedRoute,
  isIdOf,
  type MoveOptions,
  movingRoute,
  type OldObject,
  type Route,
  sweep,
} from "./moving.ts";
import type { IfKnown, Wrapped, WrappedInstance } from "../replicate.ts";
import { type ClassAdmin, classAdminOf } from "./class-admin.ts";
import type { ReplicaOptions } from "./options.ts";
import { type ReplicaConnections, stubOf } from "./stub.ts";
import type { Pipelined, Whole } from "./stubbed.ts";

/**
 * A replicated object, as its callers see it: with the methods of its class. Like the platform's stub, it keeps the
 * order of its calls. A slow one delays the others, so use a stub for each call that should not wait.
 */
export type Replica<Class> = ReplicaMethods<Class> & ReplicaConnections;

/** Only a wrapped class can return functions and `RpcTarget`s, which its callers get as stubs. */
export type ReplicaMethods<Class> = {
  readonly [
    Name in Exclude<keyof Class, keyof Replicated> as Class[Name] extends (...args: never) => unknown ? Name : never
  ]: Class[Name] extends (...args: infer Args) => infer Result
    ? (...args: Args) => Returned<Class, Awaited<Result>>
    : never;
};

type Returned<Class, Result> = Promise<Class extends Replicated ? Result : Whole<Result>> &
  (Class extends Replicated ? unknown : Pipelined<Result>);

export interface Replicas<Class> {
  /** The object of this name, which its first call creates. Any text is a name, except that of an id of this class. */
  get(name: string, options?: ReplicaOptions): Replica<Class>;
}

/** A location hint has no effect, because `RAFT_MEMBERS` places the nodes. */
type StubOptions = ReplicaOptions & DurableObjectNamespaceGetDurableObjectOptions;
type StubWithId<Class> = Replica<Class> & Pick<DurableObjectStub, "id" | "name">;

/** Takes the place of the platform's namespace. */
export interface ReplicaNamespace<Class> extends Replicas<Class>, Omit<DurableObjectNamespace, `get${string}`> {
  get(id: DurableObjectId, options?: StubOptions): StubWithId<Class>;
  get(name: string, options?: ReplicaOptions): Replica<Class>;
  getByName(name: string, options?: StubOptions): StubWithId<Class>;
}

/** A namespace whose objects move on their first use. */
export interface Moving {
  /**
   * Moves an object's data now, between the plain and the replicated class in the direction that the settings give.
   * Returns which of the two has the data. If it throws an error, the object goes on serving, and you can call it
   * again.
   */
  move(which: string | DurableObjectId, options?: MoveOptions): Promise<"plain" | "replicated">;
}

interface Binding {
  idFromName(name: string): unknown;
}

type Movable<Namespace> = Namespace & {
  /** Returns the same namespace, with the objects and ids of a `movable` class. Each object moves at its first call. */
  movingFrom(old: Binding): Namespace & Moving;
  /** The operations on the class as a whole. */
  readonly $admin: ClassAdmin;
};

/**
 * The namespace for a class that was written as a plain one. It and its stubs fit wherever the platform's types did,
 * such as in routers and in the signatures of helpers.
 */
type PlainNamespace<Plain, Bound extends BoundClass> = {
  get(id: DurableObjectId, options?: StubOptions): StubWithId<Plain> & DurableObjectStub<Bound>;
  getByName(name: string, options?: StubOptions): StubWithId<Plain> & DurableObjectStub<Bound>;
} & ReplicaNamespace<Plain> &
  DurableObjectNamespace<Bound> &
  DurableObjectNamespace<Plain extends Rpc.DurableObjectBranded ? Plain : Bound>;

type BoundClass = Rpc.DurableObjectBranded | undefined;

/** The type of a binding can name the wrapped class, a class that extends `Replicated`, the plain class, or none. */
type NamespaceFor<Class extends BoundClass> = [Class] extends [Wrapped<infer Plain>]
  ? PlainNamespace<Plain, Class>
  : [Class] extends [Replicated]
    ? ReplicaNamespace<Class>
    : [Class] extends [undefined]
      ? UntypedNamespace
      : PlainNamespace<Class, Class>;

/** Callers cast the stubs of an untyped binding to their class. The compiler allows that only for the platform's own type. */
type UntypedNamespace = {
  get(id: DurableObjectId, options?: StubOptions): DurableObjectStub;
  getByName(name: string, options?: StubOptions): DurableObjectStub;
} & Replicas<unknown> &
  DurableObjectNamespace;

/**
 * Returns the objects of a replicated class, which you call as through the platform's namespace, as in
 * `replicas(env.CART).get("ada").add("tea")`.
 *
 * @param namespace the binding of the class
 */
export function replicas<Class extends BoundClass>(
  namespace: DurableObjectNamespace<Class> & IfKnown<Class>,
  env?: object,
): Movable<NamespaceFor<Class>>;
export function replicas<Class extends Replicated>(
  namespace: DurableObjectNamespace<Class>,
  env?: object,
): Movable<ReplicaNamespace<Class>>;
export function replicas<Plain>(
  namespace: DurableObjectNamespace<WrappedInstance<Plain>>,
  env?: object,
): Movable<PlainNamespace<Plain, WrappedInstance<Plain>>>;
/** For a binding whose type is generic or `any`, or is declared by the project itself. */
export function replicas<Given>(namespace: Given & Binding, env?: object): Movable<Given & ReplicaNamespace<unknown>>;
// `ReturnType` and `Parameters` read the last signature.
export function replicas<Class extends Replicated>(
  namespace: DurableObjectNamespace<Class>,
  env?: object,
): Replicas<Class>;
export function replicas(namespace: object, env: object = workerEnv): object {
  const binding = (): DurableObjectNamespace => {
    if (Object(namespace) === namespace) return wholeNamespace(real(namespace) as DurableObjectNamespace, env);
    throw new TypeError(`replicas() takes the binding of a class, and got ${typeof namespace}. Check its name.`);
  };
  const idFromName = (name: unknown): DurableObjectId => indexedId(binding(), env, String(name));
  const get = (which: string | DurableObjectId, options?: ReplicaOptions): ReplicaConnections => {
    refuseIdText(which, [binding()]);
    const [name, id] = typeof which === "string" ? [which] : [nameOf(which, env), which];
    const needsLookup = id !== undefined && id.name !== name && !isUnique(name);
    // No plain object can have an id from this `newUniqueId`.
    const route = isUnique(name) ? undefined : guardedRoute(binding(), env);
    return stubOf(binding(), env, plainGroupOf(name) ?? groupOf(name), options, { name, id, needsLookup, route });
  };
  return {
    get,
    getByName: (name: string, options?: ReplicaOptions) => get(idFromName(name), options),
    idFromName,
    idFromString: (text: string) => idFromText(text, binding()),
    newUniqueId: (options?: DurableObjectNamespaceNewUniqueIdOptions) =>
      ifOwnJurisdiction(options?.jurisdiction, env, idFromName(uniqueName())),
    jurisdiction: (name?: string) => ifOwnJurisdiction(name, env, replicas(namespace as Binding, env)),
    movingFrom: (old: DurableObjectNamespace) => movingNamespace(binding(), real(old), env),
    $admin: classAdminOf(
      () => groupEnvironment(binding(), env),
      (group) => stubOf(binding(), env, group, undefined, {}).$admin,
    ),
  };
}

/** Its ids are those of the old namespace, so that both versions of a Worker understand them. */
function movingNamespace(namespace: DurableObjectNamespace, old: DurableObjectNamespace, env: object): object {
  if (old === namespace || !("idFromName" in Object(old))) {
    throw new TypeError("movingFrom() takes the binding of the plain class.");
  }
  requireIdObject(old.idFromName(""), env);
  const locate = (which: string | DurableObjectId, { locationHint }: StubOptions = {}) => {
    const name = typeof which === "string" ? which : requireIdObject(which, env).name;
    const text = name ?? which.toString();
    // An id from a restricted namespace names the plain object inside.
    const place = typeof which === "string" ? undefined : which.jurisdiction;
    const oldId = (): DurableObjectId =>
      name === undefined ? old.idFromString(text) : restricted(old, place, env).idFromName(name);
    const open = (): OldObject => old.get(oldId(), locationHint && { locationHint }) as unknown as OldObject;
    return { name, text, open, isForeign: name === undefined && !isIdOf(old, text) };
  };
  const routeOf = (which: string | DurableObjectId, options?: StubOptions): Route => {
    const { name, open, isForeign } = locate(which, options);
    if (isForeign) return foreignRoute((found) => routeOf(found, options));
    return movingRoute({ from: old, to: namespace }, env, name, open);
  };
  const moveForeign = async (text: string, options?: MoveOptions): ReturnType<Moving["move"]> => {
    const name = isUnique(text)
      ? text
      : await requireName(classTarget(groupEnvironment(namespace, env), text, defaultTimeoutMs));
    return name === text ? "replicated" : await sweep(namespace, locate(name).open, name, options);
  };
  const get = (which: string | DurableObjectId, options?: StubOptions): ReplicaConnections => {
    refuseIdText(which, [old, namespace]);
    const { name, text } = locate(which);
    return stubOf(namespace, env, plainGroupOf(text) ?? groupOf(text), options, {
      name: text,
      id: typeof which === "string" ? undefined : which,
      ...(!isUnique(text) && {
        needsLookup: name === undefined,
        route: routeOf(which, options),
      }),
    });
  };
  const idFromName = (name: unknown): DurableObjectId => giveName(old.idFromName(String(name)), String(name));
  return {
    get,
    getByName: (name: string, options?: StubOptions) => get(idFromName(name), options),
    idFromName,
    idFromString: (text: string) =>
      isUnique(text) || !isIdOf(old, text) ? idFromText(text, namespace) : old.idFromString(text),
    newUniqueId: (options?: DurableObjectNamespaceNewUniqueIdOptions) =>
      restricted(old, options?.jurisdiction, env).newUniqueId(),
    jurisdiction: (name?: string) => movingNamespace(namespace, restricted(old, name, env), env),
    move: (which: string | DurableObjectId, options?: MoveOptions) => {
      refuseIdText(which, [old, namespace]);
      const { name, text, open, isForeign } = locate(which);
      return afterCall(() => (isForeign ? moveForeign(text, options) : sweep(namespace, open, name, options)));
    },
  };
}

/** As a name, the text of an id would open a new, empty object. The platform signs its ids, so no other text passes for one. */
function refuseIdText(which: unknown, namespaces: readonly DurableObjectNamespace[]): void {
  if (typeof which !== "string" || which.length !== 64 || !namespaces.some((one) => isIdOf(one, which))) return;
  throw new TypeError(
    "This is the text of an id. Pass the result of idFromString(), or of idFromName() if the text is the object's name.",
  );
}

function idFromText(text: string, namespace: DurableObjectNamespace): DurableObjectId {
  return idWithText(requireId(text), [namespace]);
}

function nameOf(id: DurableObjectId, env: object): string {
  return requireIdObject(id, env).name ?? requireId(id.toString());
}

function requireIdObject(id: DurableObjectId, env: object): DurableObjectId {
  if (!("equals" in Object(id))) throw new TypeError("The name of a replicated object is a string.");
  return ifOwnJurisdiction(id.jurisdiction, env, id);
}

/** Restricts the namespace of a plain class. A runtime without jurisdictions leaves it as it is. */
function restricted(old: DurableObjectNamespace, name: string | null | undefined, env: object): DurableObjectNamespace {
  if (typeof name !== "string" || old.idFromName("").jurisdiction === name) return old;
  return inJurisdiction(groupEnvironment(old, ifOwnJurisdiction(name, env, env))).RAFT_NODE;
}
