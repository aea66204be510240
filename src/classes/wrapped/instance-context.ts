/**
 * Gives each instance of a wrapped class a `ctx` of its own.
 *
 * A node can construct a class from `replicate()` many times, and usually infers from the async context which instance the
 * running code belongs to. But the runtime calls some callbacks without one, such as the listeners of a signal. Only
 * the `ctx` that such code uses then shows its instance. As in an ordinary Durable Object, the `ctx` of an instance
 * that has ended no longer works.
 */

import { type InContext, presentRun, runAs } from "../sandbox/late-code.ts";
import { openIterator } from "../../support/sql/open-iterator.ts";
import type { InstanceGates } from "./instance-gates.ts";

/** @param ctx is shared by all instances, and finds their code by its async context */
export function instanceContext(ctx: DurableObjectState, gates: InstanceGates): DurableObjectState {
  const asOwner: InContext = (work) =>
    presentRun() === undefined || gates.isOver ? runAs(gates.unknownRun, work) : work();
  const { storage } = ctx;
  const list = (options?: SyncKvListOptions): Iterable<unknown> => {
    const entries = asOwner(() => storage.kv.list(options)[Symbol.iterator]());
    return openIterator(() => asOwner((): unknown => entries.next().value));
  };
  const transaction = (work: (open: DurableObjectTransaction) => Promise<unknown>): Promise<unknown> =>
    asOwner(() => storage.transaction((open) => work(derive(open, asOwner))));
  const [sql, kv] = [derive(storage.sql, asOwner), derive(storage.kv, asOwner, { list })];
  return derive(ctx, asOwner, { storage: derive(storage, asOwner, { sql, kv, transaction }) });
}

/**
 * Returns an object that inherits from `source`, because the constructor of `DurableObject` accepts no proxy. A library can replace its
 * members without an effect on later instances.
 */
function derive<Source extends object>(source: Source, asOwner: InContext, replaced: object = {}): Source {
  const derived = Object.create(source) as Source;
  const define = (name: string, value: unknown): void =>
    void Object.defineProperty(derived, name, { value, writable: true, configurable: true });
  for (const [name, { value, enumerable = false }] of membersOf(source)) {
    const get = (): unknown => asOwner(() => Reflect.get(source, name));
    const set = (next: unknown): void => define(name, next);
    Object.defineProperty(derived, name, { get, set, enumerable, configurable: true });
    if (Object.hasOwn(replaced, name)) define(name, Reflect.get(replaced, name));
    else if (typeof value === "function") {
      const apply = (method: () => unknown, _: unknown, args: unknown[]): unknown =>
        asOwner((): unknown => Reflect.apply(method, source, args));
      define(name, new Proxy(value as () => unknown, { apply }));
    }
  }
  return derived;
}

/** Includes inherited ones, because the platform's members refuse any receiver but their own object. */
function membersOf(source: object | null): Map<string, PropertyDescriptor> {
  if (source === null || source === Object.prototype) return new Map();
  const own = Object.entries(Object.getOwnPropertyDescriptors(source)).filter(([name]) => name !== "constructor");
  return new Map([...membersOf(Object.getPrototypeOf(source) as object | null), ...own]);
}
