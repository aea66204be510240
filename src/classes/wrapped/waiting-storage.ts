/**
 * Lets a wrapped class that may wait use its storage at any time.
 *
 * The storage works only within the transaction of a segment, which records the writes. The library usually opens that
 * before the code resumes. But code can also resume "unseen", as after `await reader.read()`. So this file wraps each
 * method of the storage, and gives such a use a transaction of its own (`LazySegment`). That is slow in a long loop, so
 * writes without a result are then queued, and lists are read ahead.
 */

import type { SqlValue } from "../../support/sql/sql.ts";
import type { Access } from "../instance/access.ts";
import { classStorage, refuseDeleteAll, type StorageScope } from "../instance/class-storage.ts";
import type { GuardedStorage } from "../instance/guarded-context.ts";
import { arrive } from "../sandbox/gates.ts";
import { openIterator } from "../../support/sql/open-iterator.ts";
import { ReadCursor } from "../../support/sql/read-cursor.ts";
import { readStatements } from "../../support/sql/statement.ts";
import type { InstanceGates } from "./instance-gates.ts";
import { atPlatformPace } from "./platform-pace.ts";
import { transactionHandle } from "./transaction-handle.ts";

type Method = (...args: unknown[]) => unknown;
type Cursor = ReturnType<SqlStorage["exec"]>;

/** How many entries of a list a lazy segment reads in one transaction. */
const listedAtOnce = 64;

/** @param storage works only within a segment */
export function waitingStorage(storage: GuardedStorage, access: () => Access): GuardedStorage {
  const use = <Result>(work: () => Result, keys?: readonly string[]): Result => access().inSegment(work, keys);
  /** Returns the instance's `InstanceGates` if the running code has resumed unseen, and otherwise undefined. */
  const unseen = (): InstanceGates | undefined => (access().scope === null ? access().gates : undefined);
  const inSegments = (method: Method): Method => {
    return (...args) => use(() => method(...args));
  };
  const byKeys = (method: Method): Method => {
    return (...args) => use(() => method(...args), keysIn(args[0]));
  };
  const queued = (put: Method): Method => {
    return (...args) => {
      const gates = unseen();
      if (gates?.lazy.mayQueue !== true) return void use(() => put(...args), []);
      gates.admit();
      const copies = structuredClone(args);
      return gates.lazy.queue("put", () => put(...copies));
    };
  };
  const promising = (method: Method): Method => {
    return (...args) => {
      const [result, gates] = [method(...args), unseen()];
      return gates?.lazy.mayPause === true ? gates.lazy.rest().then(() => result) : atPlatformPace(result);
    };
  };
  const exec = (text: string, ...bindings: SqlValue[]): Cursor => {
    const gates = unseen();
    if (gates?.lazy.mayQueue !== true || !isBlind(text, bindings)) {
      return use(() => storage.sql.exec(text, ...bindings));
    }
    gates.admit();
    const copies = bindings.map(copyOf);
    return queuedCursor(gates, () => storage.sql.exec(text, ...copies));
  };
  const list = (options?: SyncKvListOptions): Iterable<unknown> => {
    const entries = use(() => storage.kv.list(options)[Symbol.iterator]());
    let ahead: unknown[] = [];
    return openIterator(() => {
      const length = unseen() === undefined ? 1 : listedAtOnce;
      if (ahead.length === 0) ahead = use(() => Array.from({ length }, (): unknown => entries.next().value));
      return ahead.shift();
    });
  };
  const deleteAll = (): unknown => {
    if (access().gates?.sections.isInTransaction === true) refuseDeleteAll();
    const result = use(() => storage.deleteAll?.());
    unseen()?.lazy.keepSoFar();
    return atPlatformPace(result);
  };
  // `sync` waits for the commit. So a class can await it before it uses a way to the outside that the library does not
  // gate.
  const sync = async (): Promise<void> => {
    const { gates } = access();
    if (gates?.sections.isInTransaction === false) await arrive(gates, gates.committed());
  };
  const promises = ["list", "getAlarm", "setAlarm", "deleteAlarm"];
  return {
    ...wrapped(storage, promises, (method) => promising(inSegments(method))),
    ...wrapped(storage, ["get", "delete"], (method) => promising(byKeys(method))),
    ...wrapped(storage, ["put"], (method) => promising(queued(method))),
    ...wrapped(storage, ["transactionSync"], inSegments),
    sql: Object.defineProperties(
      {},
      { ...Object.getOwnPropertyDescriptors(storage.sql), exec: field(exec), Cursor: { get: () => ReadCursor } },
    ),
    kv: { ...wrapped(storage.kv, ["get", "delete"], byKeys), ...wrapped(storage.kv, ["put"], queued), list },
    transaction: (work: Method) => transact(storage, access(), work),
    deleteAll,
    sync,
  } as GuardedStorage;
}

/**
 * Runs `storage.transaction()`. It needs a whole segment, because a lazy segment has a separate transaction for each
 * use of the storage.
 */
async function transact({ sql }: GuardedStorage, access: Access, work: Method): Promise<unknown> {
  const { gates } = access;
  if (gates === undefined) return access.present();
  gates.admit();
  if (access.scope === null) gates.ensureSegment();
  else access.present();
  const present = (): StorageScope => {
    gates.admit();
    return access.storage();
  };
  return await gates.sections.transact((open) => work(transactionHandle(classStorage(sql, present), open, gates)));
}

function wrapped(owner: object, names: readonly string[], wrap: (method: Method) => Method): object {
  return Object.fromEntries(names.map((name) => [name, wrap(Reflect.get(owner, name) as Method)]));
}

/**
 * Returns the keys that a call of the storage may use. Returns undefined if a key is neither a string nor a number,
 * because its conversion could run code of the class.
 */
function keysIn(given: unknown): readonly string[] | undefined {
  const keys: readonly unknown[] = Array.isArray(given) ? given : [given];
  // `kv` takes an array for one key.
  return keys.every((key) => typeof key === "string" || typeof key === "number")
    ? [...keys, keys].map(String)
    : undefined;
}

function field(value: unknown): PropertyDescriptor {
  return { value, writable: true, configurable: true, enumerable: true };
}

/** Whether the statement writes without returning rows, and its bindings can be copied. */
function isBlind(text: string, bindings: readonly unknown[]): boolean {
  return (
    readStatements(text).every(
      ({ kind, tokens }) => kind === "write" && tokens.every(({ key }) => key !== "returning"),
    ) && bindings.every((one) => Object(one) !== one || one instanceof ArrayBuffer || one instanceof Uint8Array)
  );
}

function copyOf(value: unknown): unknown {
  return value instanceof Uint8Array ? new Uint8Array(value) : value instanceof ArrayBuffer ? value.slice(0) : value;
}

/** The cursor has no rows. Any other question, such as `rowsWritten`, runs the queue. */
function queuedCursor(gates: InstanceGates, exec: () => Cursor): Cursor {
  let cursor: Cursor | undefined;
  gates.lazy.queue("sql", () => void (cursor = exec()));
  return new Proxy(noRows as unknown as Cursor, {
    get: (known, name): unknown => {
      if (name in known) return Reflect.get(known, name);
      const real = cursor ?? gates.inSegment(() => cursor as Cursor);
      const member: unknown = Reflect.get(real, name);
      return typeof member === "function" ? member.bind(real) : member;
    },
  });
}

// oxlint-disable-next-line unicorn/no-thenable
const noRows = { toArray: () => [], raw: () => [].values(), [Symbol.iterator]: () => [].values(), then: undefined };
