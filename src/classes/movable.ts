/**
 * Lets the objects of a plain class move to a replicated one and back while they serve.
 *
 * A user exports `movable(PlainClass)` under the old name of a plain class. The platform then constructs a `Movable`,
 * which has the same methods. Until the object has moved, it passes each event to an instance of the plain class.
 * Afterwards it forwards them to the replicated object, for callers that still use the old binding. `Mover` decides
 * which side serves, and copies the data.
 */

import { DurableObject } from "cloudflare:workers";
import { hibernationKeyOf } from "./base/hibernation.ts";
import { type MoveRequest, moveTargets, type Route, swappedAdvice, unlessAbsent } from "./caller/moving.ts";
import { stubOf } from "./caller/stub.ts";
import { internalOrigin } from "../node/protocol/calls.ts";
import { groupOf, plainGroupOf } from "./calls/object-names.ts";
import { reconnect, unlessClosed } from "./codec/lifeline.ts";
import { Bindings } from "./movable/bindings.ts";
import { Mover } from "./movable/mover.ts";
import { type PlainClass, Wrapped } from "./replicate.ts";
import { Replicated } from "./replicated.ts";
import { holdWaysOut } from "./sandbox/ways-out.ts";
import { answerVisit, visitUrl } from "./transfer/former-object.ts";
import { guardStorage } from "./transfer/moved-object.ts";

export interface MovableOptions {
  /** The name of the replicated class's binding, such as `"CART"`. */
  readonly to: string;
}

/**
 * The key of the method that routes all calls. It is a symbol so that callers can't reach it: RPC exposes only string
 * names.
 */
const dispatch = Symbol("dispatch");

class Movable extends DurableObject<object> {
  readonly #mover: Mover;
  /** One stub takes all calls of methods, because old callers rely on their order. */
  #ordered: { readonly name: string; readonly namespace: object; readonly stub: object } | undefined;

  constructor(ctx: DurableObjectState, env: object, Class: PlainClass<object>, to: string) {
    super(ctx, env);
    guardStorage(ctx);
    // This wraps `fetch`, so that a move can wait for the requests that the class has open.
    holdWaysOut(env);
    const construct = (): object => new Class(ctx as never, env as never);
    this.#mover = new Mover({ ctx, env, bindings: new Bindings(ctx.id, env, to), construct });
    void ctx.blockConcurrencyWhile(() => this.#mover.start());
    const hook = hibernationKeyOf(Class.prototype as object);
    if (hook === undefined) return;
    Reflect.set(this, hook, (info: unknown) =>
      this.#mover.destination === undefined ? this.#mover.plain.call(hook, [info]) : undefined,
    );
  }

  /**
   * Moves this object at a caller's request, and returns the replicated object's name, or null if the plain one serves.
   * See `OldObject`.
   */
  async $move(request: MoveRequest): Promise<string | null> {
    await this.#mover.move(request);
    return this.#mover.destination ?? null;
  }

  override fetch(request: Request): Promise<Response> {
    if (request.url === visitUrl) return answerVisit(this.ctx.storage);
    // The caller takes this object for a node, so the class must not see the request.
    if (request.url.startsWith(`${internalOrigin}/`) && this.ctx.id.name?.includes("/") === true) {
      throw new TypeError(`replicas() got the binding of a movable class. ${swappedAdvice}`);
    }
    return this.#mover.route((name) =>
      name === undefined ? this.#mover.plain.fetch(request) : this.#stubOf(name).fetch(request),
    );
  }

  override alarm(info?: AlarmInvocationInfo): Promise<void> {
    return this.#mover.alarm(info);
  }

  override webSocketMessage(socket: WebSocket, ...rest: unknown[]): Promise<void> {
    return this.#socketEvent("webSocketMessage", socket, rest);
  }

  override webSocketClose(socket: WebSocket, ...rest: unknown[]): Promise<void> {
    return this.#socketEvent("webSocketClose", socket, rest);
  }

  override webSocketError(socket: WebSocket, ...rest: unknown[]): Promise<void> {
    return this.#socketEvent("webSocketError", socket, rest);
  }

  /** @param args null for a getter */
  [dispatch](method: string, args: readonly unknown[] | null): Promise<unknown> {
    return this.#mover.route(async (name) => {
      if (name === undefined) return await this.#mover.plain.call(method, args ?? []);
      const { namespace } = this.#mover;
      if (this.#ordered?.name !== name || this.#ordered.namespace !== namespace) {
        this.#ordered = { name, namespace, stub: this.#stubOf(name, this.ctx.id) };
      }
      const member = Reflect.get(this.#ordered.stub, method) as (...args: readonly unknown[]) => unknown;
      return await (args === null ? member : member(...args));
    });
  }

  async #socketEvent(handler: string, socket: WebSocket, rest: readonly unknown[]): Promise<void> {
    if (this.#mover.destination === undefined) await this.#mover.plain.call(handler, [socket, ...rest]);
    else unlessClosed(() => socket.close(...reconnect));
  }

  /**
   * Returns a stub of the replicated object. If that object refuses a call as absent, the call is routed through this
   * object again.
   */
  #stubOf(name: string, id?: DurableObjectId): ReturnType<typeof stubOf> {
    const route: Route = (call) =>
      unlessAbsent(call.send(true), () => this.#mover.refused().then(() => call.toPlain(this)));
    return stubOf(this.#mover.namespace, this.env, plainGroupOf(name) ?? groupOf(name), {}, { name, id, route });
  }
}

/**
 * Returns the class for the old binding: `export class Cart extends movable(PlainCart, { to: "CART" }) {}`. An object serves as
 * before until `replicas(env.CART).movingFrom(oldBinding)` calls it. Then it moves, and forwards the calls of the old binding. With
 * `RAFT_MOVE_BACK = ["CART"]` it moves back. It needs SQLite storage.
 *
 * `to` must lead to the same class as the binding that callers pass to `replicas`, or nothing moves. If you point both at another
 * class later, keep the first one bound, because the objects that have moved there keep serving there. To bring them to the new
 * class, name the first one's binding in `RAFT_MOVE_BACK`.
 *
 * An object of a class that extends `Replicated` can move back only while it has no pending scheduled methods or effects. An object
 * whose id came from `newUniqueId()` in another deployment can't move back at all.
 */
export function movable<Plain extends object>(
  Class: PlainClass<Plain>,
  options: MovableOptions,
): new (ctx: DurableObjectState, env: unknown) => Plain & Rpc.DurableObjectBranded {
  if (typeof Class !== "function" || [Wrapped, Replicated, Movable].some((base) => Class.prototype instanceof base)) {
    throw new TypeError("movable() takes the class of a plain Durable Object.");
  }
  const { to }: { readonly to?: unknown } = { ...options };
  if (typeof to !== "string") throw new TypeError('movable() needs the name of a binding, as in { to: "ROOM" }.');
  moveTargets.add(to);
  const Result = class extends Movable {
    constructor(ctx: DurableObjectState, env: object) {
      super(ctx, env, Class, to as string);
    }
  };
  addMembers(Result.prototype, Class.prototype as object);
  return Result as never;
}

/** The platform's RPC looks for methods and getters on the prototypes. */
function addMembers(prototype: object, owner: object | null): void {
  if (owner === null) return;
  for (const [name, member] of Object.entries(Object.getOwnPropertyDescriptors(owner))) {
    if (name in prototype || name === "ctx" || name === "env") continue;
    const method = {
      writable: true,
      value(this: Movable, ...args: unknown[]) {
        return this[dispatch](name, args);
      },
    };
    const getter = {
      get(this: Movable) {
        return this[dispatch](name, null);
      },
    };
    Object.defineProperty(prototype, name, {
      configurable: true,
      ...(typeof member.value === "function" ? method : getter),
    });
  }
  addMembers(prototype, Object.getPrototypeOf(owner) as object | null);
}
