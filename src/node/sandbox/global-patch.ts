/**
 * Replaces globals, for a while or for good.
 *
 * A `GlobalPatch` replaces globals such as `Date.now` while one replicated method runs, and puts the originals back at its
 * `end`. The platform can stop a method without running `finally`, so each replacement first checks for that
 * (`endLostRun`). `intercept` wraps a function for the life of the isolate, and leaves it to the wrapper to pass on the
 * calls of other code.
 */

import { endLostRun } from "./lost-run.ts";

export type Patcher = Pick<GlobalPatch, "replaceFunction" | "replace">;

export class GlobalPatch {
  protected readonly undo: (() => void)[] = [];

  get isOpen(): boolean {
    return this.undo.length > 0;
  }

  /**
   * Replaces a function. A library can keep the replacement, as `uuid` does at its first use. So after the patch, it
   * calls whatever function the property has then.
   */
  replaceFunction(owner: object, name: string, during: (...args: never[]) => unknown): void {
    const before = Reflect.get(owner, name) as typeof during;
    let isPassing = false;
    const value = (...args: unknown[]): unknown => {
      endLostRun();
      if (this.isOpen) return Reflect.apply(during, owner, args);
      // The property may now have this replacement, or a wrapper of it.
      if (isPassing) return Reflect.apply(before, owner, args);
      isPassing = true;
      try {
        return Reflect.apply(Reflect.get(owner, name) as typeof during, owner, args);
      } finally {
        isPassing = false;
      }
    };
    this.define(owner, name, { value, writable: true });
  }

  /** Like `replaceFunction`, for a global that is an object or a class. */
  replace(owner: object, name: string, during: object): void {
    let value: unknown = during;
    const get = (): unknown => {
      endLostRun();
      return this.isOpen ? value : Reflect.get(owner, name);
    };
    this.define(owner, name, { get, set: (next: unknown) => void (value = next) });
  }

  protected define(owner: object, name: string, property: PropertyDescriptor): void {
    const before = Object.getOwnPropertyDescriptor(owner, name);
    Object.defineProperty(owner, name, { ...property, configurable: true, enumerable: before?.enumerable ?? true });
    this.undo.push(() => {
      if (before === undefined) Reflect.deleteProperty(owner, name);
      else Object.defineProperty(owner, name, before);
    });
  }

  end(): void {
    for (const restore of this.undo.splice(0).toReversed()) restore();
  }
}

/** @param real calls the original with the same receiver */
export type Interceptor = (real: (...args: unknown[]) => unknown, args: unknown[], self: never) => unknown;

const interceptors = new WeakSet<object>();

/**
 * Wraps a function, a getter or a class for good, unless it is missing or wrapped already. The wrapper has the name and all
 * other members of the original.
 */
export function intercept(owner: object | undefined, name: string, instead: Interceptor): void {
  if (owner === undefined) return;
  // Globals have getters only in order to return their functions.
  const { get } = (owner === globalThis ? {} : (Object.getOwnPropertyDescriptor(owner, name) ?? {})) as {
    get?: unknown;
  };
  const real: unknown = get ?? Reflect.get(owner, name);
  if (typeof real !== "function" || interceptors.has(real)) return;
  const wrapper = new Proxy(real, {
    apply: (_, self: never, args: unknown[]) =>
      instead((...given) => Reflect.apply(real, owner === globalThis ? undefined : self, given), args, self),
    construct: (_, args: unknown[], target): object =>
      instead(
        (...given) => Reflect.construct(real, given, target === wrapper ? real : target),
        args,
        target as never,
      ) as object,
  });
  interceptors.add(wrapper);
  const prototype = real.prototype as object | undefined;
  if (prototype?.constructor === real) Reflect.set(prototype, "constructor", wrapper);
  if (get !== undefined) Reflect.defineProperty(owner, name, { get: wrapper as () => unknown });
  else if (Object.hasOwn(owner, name)) Reflect.set(owner, name, wrapper);
  else Reflect.defineProperty(owner, name, { value: wrapper, configurable: true, writable: true });
}
