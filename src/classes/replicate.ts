/**
 * Replicates the class of a plain Durable Object as it is.
 *
 * Each object that the platform constructs for a wrapped class is one Raft node, and is not an instance of the user's
 * class. Its `ClassHost` constructs that class on the leader, with a `ctx` whose storage is replicated, and runs the
 * calls on it. The names of nodes have the form `group/node`.
 */

import { DurableObject } from "cloudflare:workers";
import { newerRuntimeAdvice, nodeCompatSetting } from "../support/platform/class-requirements.ts";
import { asyncHooks } from "../support/platform/node-compat.ts";
import { hibernationError } from "./base/hibernation.ts";
import { ClassHost } from "./class-host.ts";
import type { WrappedEngine } from "./engine.ts";
import type { ClassDefinition } from "./instance/class-code.ts";
import { isCallable } from "./instance/class-members.ts";
import { Replicated } from "./replicated.ts";
import { collectHeader, meetMethod } from "./codec/claim.ts";
import { requireNoNamelessNode, serveVisitsOnly } from "./transfer/former-object.ts";
import { OpenCalls } from "./wrapped/open-calls.ts";
import { Returned } from "./wrapped/references.ts";
import { waitingEngine } from "./wrapped/waiting-engine.ts";

declare const plain: unique symbol;

/** The object that the platform constructs for a wrapped class. It passes its events to the node. */
export abstract class Wrapped<Plain = unknown> extends DurableObject<unknown> {
  /** Only a type, from which `replicas` takes the methods. */
  declare readonly [plain]: Plain;
  readonly #host!: ClassHost<WrappedEngine>;
  readonly #openCalls = new OpenCalls();
  readonly #returned = new Returned();

  constructor(ctx: DurableObjectState, env: unknown, Class: PlainClass<Plain & object>) {
    super(ctx, env);
    if (ctx.id.name?.includes("/") !== true) {
      requireNoNamelessNode(ctx);
      // An old runtime drops the name of every id, and logs this error for each call of a node.
      const hint = ctx.id.name === undefined ? ` If you do, the runtime is too old. ${newerRuntimeAdvice}` : "";
      const refusal = new TypeError(
        `${Class.name} is replicated. Use replicas(binding) in place of its binding.${hint} Only movable() reaches the data of its plain objects.`,
      );
      serveVisitsOnly(this, ctx, refusal);
      return;
    }
    const sample = Object.create(Class.prototype as object) as object;
    const definition: ClassDefinition = {
      isWrapped: true,
      sample,
      base: Object.prototype,
      version: 1,
      reads: [],
      construct: (own = ctx) => new Class(own as never, env as never),
    };
    this.#host = new ClassHost(ctx, env as object, definition, () => waitingEngine(this.#openCalls, this.#returned));
    this.#host.validationError = hibernationError(sample) ?? hibernationError(this);
    // Only the async context distinguishes the code of a dropped instance from that of the next one.
    if (asyncHooks === undefined) {
      this.#host.validationError = new Error(`replicate() needs Node.js compatibility. Set ${nodeCompatSetting}.`);
    }
    const overridden = Object.getOwnPropertyNames(new.target.prototype).find((name) =>
      isCallable(sample, Object.prototype, name),
    );
    if (overridden === undefined) return;
    this.#host.validationError = new TypeError(
      `${overridden}() of ${new.target.name} would never run. Extend ${Class.name}, and pass that class to replicate().`,
    );
  }

  override async fetch(request: Request): Promise<Response> {
    const upgraded = this.#host.engine.upgrade?.(request);
    if (upgraded !== undefined) return upgraded;
    const claim = request.headers.get(collectHeader);
    if (claim !== null) return this.#openCalls.collect(claim, request);
    return await this.#host.fetchOfNode(request);
  }

  // `meetMethod` is added here, because as a declared member it would be part of the type of each stub. It returns at
  // once, so it occupies none of its caller's six connections.
  static {
    const members = {
      [meetMethod](this: Wrapped, names: readonly string[], lent?: unknown): unknown {
        if (lent !== undefined) return this.#openCalls.meet(names[0] ?? "", lent);
        return names.map((name) => this.#returned.lease(name));
      },
    };
    Object.defineProperty(this.prototype, meetMethod, {
      value: members[meetMethod],
      configurable: true,
      writable: true,
    });
  }

  override async alarm(info?: AlarmInvocationInfo): Promise<void> {
    await this.#host.node.alarm(info);
  }

  override async webSocketMessage(socket: WebSocket, message: string | ArrayBuffer): Promise<void> {
    await this.#host.engine.webSocketMessage(socket, message);
  }

  override async webSocketClose(socket: WebSocket, code: number, reason: string, wasClean: boolean): Promise<void> {
    await this.#host.engine.webSocketClose(socket, code, reason, wasClean);
  }

  override async webSocketError(socket: WebSocket, error: unknown): Promise<void> {
    await this.#host.engine.webSocketError(socket, error);
  }
}

export type PlainClass<Plain> = new (ctx: never, env: never) => Plain;

/** Makes the compiler skip a signature if the type is still a parameter, because it could not resolve the result. */
export type IfKnown<Type> = [Type] extends [infer _] ? unknown : never;

/**
 * Has the members of the plain class, so the exported class can stay in the types of callers and tests. A private `ctx` or `env` and a
 * synchronous `fetch` contradict those of the wrapper. Such a class contributes only its other public members.
 */
export type WrappedInstance<Plain = unknown> = Wrapped<Plain> &
  ([Plain & Wrapped] extends [{ fetch(request: never): Response }]
    ? Omit<Plain, "ctx" | "env" | keyof Wrapped>
    : Plain);

/**
 * Returns a replicated class for that of a plain Durable Object: `export class Cart extends replicate(PlainCart) {}`. Bind it
 * with SQLite storage, and call it through `replicas`.
 */
export function replicate<Plain extends object>(
  Class: PlainClass<Plain> & IfKnown<Plain>,
): new (ctx: DurableObjectState, env: unknown) => WrappedInstance<Plain>;
export function replicate<Plain extends object>(
  Class: PlainClass<Plain>,
): new (ctx: DurableObjectState, env: unknown) => Wrapped<Plain>;
export function replicate<Plain extends object>(
  Class: PlainClass<Plain>,
): new (ctx: DurableObjectState, env: unknown) => Wrapped<Plain> {
  if (typeof Class !== "function" || Class.prototype instanceof Wrapped || Class.prototype instanceof Replicated) {
    throw new TypeError("replicate() takes the class of a plain Durable Object, which is not replicated yet.");
  }
  return class extends Wrapped<Plain> {
    constructor(ctx: DurableObjectState, env: unknown) {
      super(ctx, env, Class);
    }
  };
}
