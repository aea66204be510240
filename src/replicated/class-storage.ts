/** The `ctx.storage` of a replicated class: the platform's interface over the tables of the present call. */

import type { GuardedStorage } from "./guarded-context.ts";
import type { Scope } from "./replicated-class.ts";

/**
 * Each method has done its work when it returns, also one that returns a promise.
 *
 * @param present returns the scope of the present call, or throws an error
 */
export function classStorage(sql: GuardedStorage["sql"], present: () => Scope): GuardedStorage {
  const writing = (): Scope => {
    const scope = present();
    if (scope.changes !== "nothing") return scope;
    throw new Error("This method is one of the class's reads, so it may not write.");
  };
  const kv = {
    get: (key: string) => present().parts.values.get(key),
    put: (key: string, value: unknown) => writing().parts.values.put(key, value),
    delete: (key: string) => writing().parts.values.delete(key),
    list: (options?: SyncKvListOptions) => present().parts.values.list(options).values(),
  };
  const storage = {
    sql,
    kv,
    transactionSync: <Result>(work: () => Result) => present().attempt(work),
    transaction: async (work: (transaction: object) => unknown): Promise<unknown> => {
      const rollback = present().begin();
      try {
        return await work({ ...storage, rollback });
      } catch (error) {
        rollback();
        throw error;
      }
    },
    sync: () => Promise.resolve(),
    get: (keys: string | readonly string[]) => {
      if (typeof keys === "string") return Promise.resolve(kv.get(keys));
      const entries = keys.toSorted().map((key) => [key, kv.get(key)] as const);
      return Promise.resolve(new Map(entries.filter(([, value]) => value !== undefined)));
    },
    put: (keys: string | Readonly<Record<string, unknown>>, value?: unknown) => {
      if (typeof keys === "string") kv.put(keys, value);
      else for (const [key, one] of Object.entries(keys)) if (one !== undefined) kv.put(key, one);
      return Promise.resolve();
    },
    delete: (keys: string | readonly string[]) =>
      Promise.resolve(typeof keys === "string" ? kv.delete(keys) : keys.filter(kv.delete).length),
    list: (options?: SyncKvListOptions) => Promise.resolve(new Map(kv.list(options))),
    getAlarm: () => Promise.resolve(present().parts.schedules.alarmMs),
    setAlarm: (time: number | Date) => {
      const { parts, command } = writing();
      if (command === undefined) throw new Error("setAlarm() can be used during a replicated call only.");
      return Promise.resolve(parts.schedules.setAlarm(Number(time), command));
    },
    deleteAlarm: () => Promise.resolve(writing().parts.schedules.deleteAlarm()),
  };
  // The platform's types let the caller choose those of the values.
  return storage as unknown as GuardedStorage;
}
