/**
 * The contract between the host of a class and the engine that runs its code.
 *
 * One engine serves classes that extend `Replicated`, and another serves wrapped classes
 * (docs/internals/replicated.md).
 */

import type { Env } from "../support/settings/env.ts";
import type { ReplicatedClass } from "./base/replicated-class.ts";
import type { ClassObject } from "./class-object.ts";
import type { Access } from "./instance/access.ts";
import type { ClassCode, ClassDefinition } from "./instance/class-code.ts";
import type { GuardedStorage } from "./instance/guarded-context.ts";
import type { Instances } from "./instance/instances.ts";
import type { ClassMachine } from "./machine/class-machine.ts";

export interface EngineHost {
  /** The context of the class. An engine can replace its members. */
  readonly ctx: DurableObjectState;
  /** The context with the real storage and sockets. */
  readonly own: DurableObjectState;
  readonly env: Env;
  readonly group: string;
  readonly definition: ClassDefinition;
  readonly access: Access;
  readonly instances: Instances;
  /** The node is constructed after the engine, and constructs the machine before any code of the class runs. */
  readonly node: () => ClassObject;
  readonly machine: () => ClassMachine;
  /** Whether no transaction that awaits is open. */
  readonly isFree: () => boolean;
  /** Reports an error that no caller waits for. */
  readonly failed: (method: string, error: unknown) => void;
}

export interface Engine {
  readonly code: ClassCode;
  /** What the machine needs to know of this engine. */
  readonly traits?: Pick<ReplicatedClass, "awaits" | "needsLeader">;
  /** Called once, when the node is constructed. */
  attach?(node: ClassObject): void;
  /** Called when the class has used a member of `ctx` that a replicated object can't offer. */
  refused(error: Error): void;
  /** Called where a plain object would commit its writes. See `CommitPoints`. */
  committed?(): void;
  /** Called when a transaction that awaits has ended. */
  freed?(): void;
  /** See `Instances.onReset`. */
  reset?(): void;
}

/** The engine of a wrapped class also takes the platform's events for WebSockets. */
export interface WrappedEngine extends Engine {
  /** Returns the response to a request for a socket of the class. Returns undefined for any other request. */
  upgrade?(request: Request): Response | Promise<Response> | undefined;
  webSocketMessage(socket: WebSocket, message: string | ArrayBuffer): void | Promise<void>;
  webSocketClose(socket: WebSocket, code: number, reason: string, wasClean: boolean): Promise<void>;
  webSocketError(socket: WebSocket, error: unknown): Promise<void>;
}

/** The host needs the storage of the class for its context, and the engine needs that context. So an engine is built in two steps. */
export interface EngineKind<Started extends Engine> {
  /** Returns the storage that the class gets. @param storage works only while a command or a segment runs */
  storage?(storage: GuardedStorage, access: () => Access): GuardedStorage;
  start(host: EngineHost): Started;
}
