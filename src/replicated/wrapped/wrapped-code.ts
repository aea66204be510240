/**
 * Finds the methods and handlers of a wrapped class as the platform finds those of a plain object.
 *
 * A wrapped class was written for an ordinary ("plain") Durable Object, and passed to `replicate()`. It has no
 * `onCreate` or `onMigrate`, and callers can reach all its methods except the handlers. Both engines for such classes
 * extend this base, with `WaitingCode` and `PlainCode`.
 */

import { ClassCode } from "../instance/class-code.ts";
import { hasMethod } from "../instance/class-members.ts";

/** The platform's RPC does not reach them either. */
const reserved = new Set(["constructor", "fetch", "alarm", "webSocketMessage", "webSocketClose", "webSocketError"]);

export abstract class WrappedCode extends ClassCode {
  override readonly hasOnCreate = false;

  override get migratesAtOnce(): boolean {
    return false;
  }

  /** Whether a caller can call a method of this name. */
  protected isReachable(name: string): boolean {
    return !reserved.has(name) && hasMethod(this.definition.sample, this.definition.base, name);
  }

  /** A handler can also be a field. */
  protected handle(name: string, ...args: readonly unknown[]): unknown {
    if (name in this.access.present().instance.object) return this.call(name, args);
    throw new TypeError(`This class has no ${name}() handler.`);
  }
}
