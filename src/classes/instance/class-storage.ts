/**
 * The `ctx.storage` of a replicated class: the platform's interface over the tables of the present call.
 *
 * The platform's own storage would write to one node only. This object has the same methods, but keeps values and the
 * alarm in replicated tables. A class can keep it, so each method first asks `present` for the `Scope` of the call that
 * is running. It also reports what it does there: to `mayWrite` in a constructor, and to `commits`, which tracks where a
 * plain object would have committed.
 */

import type { GuardedStorage } from "./guarded-context.ts";
import type { Scope } from "../base/replicated-class.ts";
import type { Schedules } from "../effects/schedules.ts";
import type { KeyRange, StoredValues } from "../tables/stored-values.ts";
import { inSection } from "../sandbox/sections.ts";

export interface StorageScope extends Pick<
  Scope,
  "sql" | "clock" | "mayWrite" | "promised" | "attempt" | "begin" | "deleteAll" | "requireAlarm" | "commits"
> {
  readonly instance?: Scope["instance"];
  readonly parts: {
    readonly values: StoredValues;
    readonly schedules: Pick<Schedules, "alarmMs" | "unhandledAlarmMs" | "setAlarm" | "deleteAlarm">;
  };
}

/** For the SQL of each call, how many transactions its code has open. */
const openTransactions = new WeakMap<object, number>();

/** Throws the error of workerd (2027-01). */
export function refuseDeleteAll(): never {
  throw new Error("Cannot call deleteAll() within a transaction");
}

/** Returns the function to call when the transaction has ended. */
function noteTransaction({ sql }: StorageScope): () => void {
  const add = (count: number): void => void openTransactions.set(sql, (openTransactions.get(sql) ?? 0) + count);
  add(1);
  return () => add(-1);
}

type ListOptions = { readonly [Name in keyof SyncKvListOptions]?: unknown } | null;

/**
 * Each method has done its work when it returns, also one that returns a promise. It throws its errors at once, so that a write
 * that is not awaited can't fail unseen. Arguments are converted as workerd converts them (2026-12).
 *
 * @param present returns the scope of the present call, or throws an error
 * @param committed is called where a plain object would have committed its writes
 */
export function classStorage(
  sql: GuardedStorage["sql"],
  present: () => StorageScope,
  committed = (): void => undefined,
): GuardedStorage {
  const reading = (): StorageScope["parts"] => present().parts;
  const writing = (isIdle?: () => boolean): StorageScope | undefined => {
    const scope = present();
    return scope.mayWrite(isIdle) ? scope : undefined;
  };
  const promise = <Value>(value: Value): Promise<Value> => {
    present().promised();
    return Promise.resolve(value);
  };
  const getAll = (keys: string[]): unknown => reading().values.getAll(keys);
  const put = (entries: ReturnType<typeof entriesOf>): void => {
    writing(() => reading().values.holds(entries))?.parts.values.put(entries);
    present().commits?.wrote();
  };
  const remove = (key: string): boolean => {
    const hadValue = writing(() => reading().values.getAll([key]).size === 0)?.parts.values.delete(key) ?? false;
    const { parts, commits } = present();
    if (commits !== undefined && parts.values.exists) commits.wrote();
    return hadValue;
  };
  /** A plain object writes its alarm only if the time changes. */
  const writingAlarm = (timeMs: number | null): StorageScope | undefined => {
    const { parts, commits } = present();
    if (commits !== undefined && parts.schedules.alarmMs !== timeMs) commits.wrote();
    return writing(() => parts.schedules.alarmMs === timeMs);
  };
  const kv = {
    get: (key: unknown) => reading().values.get(textOf(key)),
    put: (key: unknown, value: unknown) => put([[textOf(key), value]]),
    delete: (key: unknown) => remove(textOf(key)),
    list: (options?: ListOptions) => reading().values.list(rangeOf(options)),
  };
  const storage = {
    sql,
    kv,
    transactionSync: <Result>(work: () => Result) => {
      const end = noteTransaction(present());
      try {
        return present().attempt(work);
      } finally {
        end();
      }
    },
    transaction: (work: (transaction: object) => unknown) => transact(sql, present, work, committed),
    sync: () => Promise.resolve().then(committed),
    get: (keys: unknown, options?: unknown) => {
      requireOptions(options, "get() takes one key, or an array of keys.");
      return promise(Array.isArray(keys) ? getAll(keys.map(textOf)) : kv.get(keys));
    },
    put: (keys: unknown, value?: unknown, options?: unknown) => {
      requireOptions(options, "put() takes one key and its value, or an object of keys and values.");
      return promise(put(entriesOf(keys, value)));
    },
    delete: (keys: unknown, options?: unknown) => {
      requireOptions(options, "delete() takes one key, or an array of keys.");
      return promise(Array.isArray(keys) ? keys.map(textOf).filter(kv.delete).length : kv.delete(keys));
    },
    list: (options?: ListOptions) => promise(new Map(kv.list(options))),
    getAlarm: () => {
      const { schedules } = reading();
      return promise(schedules.alarmMs ?? (present().instance?.isInAlarm === true ? null : schedules.unhandledAlarmMs));
    },
    setAlarm: (time: unknown) => {
      if ((typeof time !== "number" && !(time instanceof Date)) || !Number.isFinite(Number(time))) {
        throw new TypeError("setAlarm() takes a valid Date, or a time in milliseconds.");
      }
      present().requireAlarm?.();
      if (writingAlarm(Number(time)) === undefined) return promise(undefined);
      const { parts, clock } = present();
      if (clock === undefined) throw new Error("setAlarm() can only be used during a replicated call.");
      return promise(parts.schedules.setAlarm(Number(time), clock));
    },
    deleteAll: () => {
      if ((openTransactions.get(present().sql) ?? 0) > 0) refuseDeleteAll();
      writing()?.deleteAll();
      committed();
      return promise(undefined);
    },
    deleteAlarm: () => promise(writingAlarm(null)?.parts.schedules.deleteAlarm()),
  };
  // The cast is needed because the platform's types let the caller choose the types of the values.
  return storage as unknown as GuardedStorage;
}

async function transact(
  sql: GuardedStorage["sql"],
  present: () => StorageScope,
  work: (transaction: object) => unknown,
  committed: () => void,
): Promise<unknown> {
  present().promised();
  return await inSection(present(), async () => {
    const [transaction, end] = [transactionOf(sql, present, present().begin()), present().commits?.beginTransaction()];
    const close = noteTransaction(present());
    try {
      return await work(transaction);
    } catch (error) {
      // The callback can have left work behind, as in `Promise.all`.
      transaction.rollback();
      throw error;
    } finally {
      close();
      end?.();
      committed();
    }
  });
}

/** Returns what the callback of `storage.transaction()` gets in a class that may not wait. */
function transactionOf(
  sql: GuardedStorage["sql"],
  present: () => StorageScope,
  undo: () => void,
): { deleteAll(): never; rollback(): void } {
  let isRolledBack = false;
  const storage = classStorage(sql, () => {
    if (isRolledBack) throw new Error("The transaction was rolled back, so it can't be used.");
    return present();
  });
  const rollback = (): void => {
    isRolledBack = true;
    undo();
  };
  return { ...storage, deleteAll: refuseDeleteAll, rollback };
}

function textOf(key: unknown): string {
  if (typeof key === "symbol") throw new TypeError("Cannot convert a Symbol value to a string");
  return String(key);
}

/** Reads the arguments of `put`: a key with its value, or an object of them with options. */
function entriesOf(keys: unknown, value: unknown): readonly (readonly [string, unknown])[] {
  if (Object(keys) !== keys || Array.isArray(keys)) {
    // Only `kv.put` stores it.
    if (value === undefined) throw new TypeError("put() called with undefined value.");
    return [[textOf(keys), value]];
  }
  requireOptions(value, "put() takes a key and its value, or an object of keys and values. An object is not a key.");
  return Object.entries(keys as object).filter(([, one]) => one !== undefined);
}

/** Refuses a key, a prefix or a number in the place of the options, where it would have no effect. */
function requireOptions(options: unknown, usage: string): void {
  if (options !== undefined && typeof options !== "object") throw new TypeError(usage);
}

function rangeOf(options: ListOptions = null): KeyRange {
  requireOptions(options, "list() takes an object of options, such as { prefix }.");
  const { start, startAfter, end, prefix = "", reverse, limit } = options ?? {};
  if (start !== undefined && startAfter !== undefined) {
    throw new TypeError("list() cannot be called with both start and startAfter values.");
  }
  const most = limit === undefined ? null : Number(limit) | 0;
  if (most !== null && most <= 0) throw new TypeError("List limit must be positive.");
  const bound = (key: unknown): string | null => (key === undefined ? null : textOf(key));
  return {
    start: bound(start),
    startAfter: bound(startAfter),
    end: bound(end),
    prefix: textOf(prefix),
    reverse: Boolean(reverse),
    limit: most,
  };
}
